/**
 * The exchange that RabbitMQ's federation plugin declares at its upstream: a fanout that leaves out messages which have
 * crossed `x-max-hops` links already, or have been at the downstream cluster.
 */
import type { Arguments, Value } from './exchanges.ts'
import { fanout } from './fanout.ts'
import type { BindingRule, ExchangeType, Matcher } from './matcher.ts'

export const federationUpstream: ExchangeType = {
  matcher<B extends BindingRule>(settings: Arguments): Matcher<B> {
    const all = fanout.matcher<B>(settings)
    return {
      isByHeaders: true,
      add: (binding) => all.add(binding),
      remove: (binding) => all.remove(binding),
      match(message, visit) {
        if (mayGoOn(message.headers()['x-received-from'], settings)) all.match(message, visit)
      },
    }
  },
}

function mayGoOn(hops: Value | undefined, settings: Arguments): boolean {
  if (!Array.isArray(hops)) return true
  const wasThere = hops.some((hop) => hop?.['cluster-name'] === settings['x-downstream-name'])
  return !wasThere && hops.length < Number(settings['x-max-hops'] ?? 1)
}
