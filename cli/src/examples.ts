/** Examples below the help of commands: what most people want of them. */
import type { Command } from 'commander'

/** By the words of the command. */
const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  'cluster up': ['--nodes 3', '--nodes 3 --breakable', '--storage memory:'],
  'cluster status': ['--watch', '-o json'],
  'cluster events': ['--follow', '--detail --limit 0'],
  'cluster logs': ['broker-1 --follow'],
  'cluster kill': ['broker-2', 'leader'],
  'cluster pause': ['broker-2'],
  'cluster resume': ['broker-2'],
  'cluster restart': ['broker-2'],
  'cluster drain': ['broker-2 --deadline 30s'],
  'cluster undrain': ['broker-2'],
  'cluster move-shard': ['17 --to broker-3'],
  'cluster partition': ['broker-2 --for 10s', 'broker-1 --from placement-1 --one-way'],
  'cluster net': ['--from broker-1 --delay 50ms --loss 5'],
  pub: ['sensors/a 21.5', 'sensors/a \'{"t": 21.5}\' --as kafka --header trace=42'],
  sub: ["'sensors/#'", "'sensors/#' --as amqp --count 10"],
  trace: ['4bf92f3577b34da6a3ce929d0e0e4736'],
  bench: ['--as kafka --duration 10s', '--as amqp --size 1024 --in-flight 1'],
  'backup create': ['monday.backup', 'monday.backup --name prod --rate 20'],
  'backup restore': ['monday.backup', 'monday.backup --name copy --port-offset 20000'],
  'config get': ['log.level'],
  'config describe': ['rebalance.enabled'],
  'config history': ['log.level'],
  'config set': ['log.level debug'],
  'config unset': ['log.level'],
  'config rollback': ['log.level'],
  'topic create': ["telemetry --partitions 3 --capture 'sensors/#'"],
  'topic describe': ['telemetry'],
  'topic read': ['telemetry --follow', 'telemetry --partition 2 --from 100'],
  'topic alter': ['telemetry --set retention-ms=86400000'],
  'topic delete': ['telemetry'],
  'group describe': ['billing'],
  'group seek': ['billing --topic telemetry --to earliest --dry-run'],
  'group delete': ['billing'],
  'queue create': ["orders --bind 'shop/#'"],
  'queue describe': ['orders'],
  'queue peek': ['orders'],
  'queue send': ['orders hello'],
  'queue receive': ['orders'],
  'queue purge': ['orders'],
  'queue delete': ['orders'],
  'queue redrive': ['orders.dead'],
  'client describe': ['sensor-17'],
  'client kick': ['sensor-17'],
  'session describe': ['sensor-17'],
  'session delete': ['sensor-17'],
  'retained get': ['plant/1/state'],
  'retained delete': ['plant/1/state'],
  'user create': ['ann --admin', 'bob --monitoring --password-file secret.txt'],
  'user passwd': ['ann'],
  'user delete': ['bob'],
  'acl allow': ["bob subscribe 'plant/#'", "'*' publish 'sensors/%c/#'"],
  'acl test': ['bob publish plant/1/state', 'bob subscribe billing --on group'],
  'tenant create': ['acme'],
  'tenant limit': ['acme max-connections 1000', 'acme max-queues none'],
  'tenant export': ["acme prices 'prices/#' globex"],
  'tenant unexport': ['acme prices'],
  'tenant delete': ['acme'],
  'acl deny': ["bob publish 'plant/secret/#'"],
  'cluster down': ['', '--purge'],
  'cluster add-node': ['', '--role placement'],
  'cluster token create': ['--role broker --ttl 30m'],
  'chaos run': ['one-at-a-time --duration 60s', 'moves --report run.json'],
  'chaos replay': ['run.json'],
  'queue alter': ['orders --set lease-ms=60000'],
  'queue move': ['orders orders.old --per-second 100'],
  'vhost create': ['shop'],
  'vhost describe': ['shop'],
  'vhost delete': ['shop'],
  'exchange create': ['events --type topic'],
  'exchange describe': ['events'],
  'exchange delete': ['events'],
  'policy create': ["short --pattern '^orders' --set max-length=1000"],
  'policy describe': ['short'],
  'policy delete': ['short'],
  'shovel create': ['old --from amqp://10.0.0.7 --queue jobs --to-queue jobs'],
  'shovel describe': ['old'],
  'shovel delete': ['old'],
  'binding create': ["events orders --key 'shop.#'"],
  'binding describe': ['events orders'],
  'binding delete': ["events orders --key 'shop.#'"],
  'user disable': ['bob'],
  'user enable': ['bob'],
  'user add-key': ['bob'],
  'user delete-key': ['KEY-ID'],
  'acl delete': ['RULE'],
  'mqtt auto-subscription add': ["'news/#' --qos 1"],
  'mqtt auto-subscription delete': ['RULE'],
  'mqtt rewrite add': ["publish 'old/+' 'new/$1'"],
  'mqtt rewrite delete': ['RULE'],
  'ban add': ['client sensor-17 --for 2h', 'address 10.0.0.0/8'],
  'ban delete': ['client sensor-17'],
  'context add': ['prod 10.0.0.1:1228 --certificates DIR', 'prod --join TOKEN'],
  'context use': ['prod'],
  'context delete': ['prod'],
  'config check': ['/etc/robust/robust.yaml'],
  'config schema': ['> robust.schema.json'],
  'bridge add': ["site mqtt://10.0.0.7 --in 'sensors/# 1 site/'"],
  'bridge describe': ['site'],
  'bridge delete': ['site'],
  'placement add': ['placement-4=10.0.0.4:1228'],
  'placement promote': ['placement-4'],
  'placement delete': ['placement-4'],
  'placement transfer': ['', 'placement-2'],
  'placement snapshot': ['', '--out metadata.snapshot'],
  'storage verify': ['leveldb:/var/lib/robust/storage'],
  'storage stats': ['robust://127.0.0.1:1778'],
  'storage export': ['leveldb:/var/lib/robust/storage all.export'],
  'storage import': ['all.export redis://127.0.0.1:6379'],
  'storage take-over': ['redis://127.0.0.1:6379'],
  'storage purge': ['redis://127.0.0.1:6379 --yes'],
  completion: ['fish > ~/.config/fish/completions/robust.fish'],
}

/** Commands that need no argument, such as the lists, are their own example. */
function plainExamples({ registeredArguments, options }: Command): readonly string[] {
  const needsMore = registeredArguments.some(({ required }) => required)
  return !needsMore && options.some(({ short }) => short === '-o') ? ['', '-o json'] : []
}

/** Called when all commands are there. */
export function addExamples(command: Command, path: readonly string[] = []): void {
  for (const sub of command.commands) addExamples(sub, [...path, sub.name()])
  const words = path.join(' ')
  const examples = EXAMPLES[words] ?? plainExamples(command)
  if (examples.length > 0) command.addHelpText('after', textOf(words, examples))
}

const STARTS: Readonly<Record<string, readonly string[]>> = {
  server: ['', '--storage memory: --port-offset 20000'],
  broker: ['--placement 127.0.0.1:1228 --storage robust://127.0.0.1:1778', '--config robust.yaml'],
  placement: ['--data /var/lib/robust/placement', '--config robust.yaml'],
  storage: ['--url leveldb:/var/lib/robust/storage', '--config robust.yaml'],
  network: ['--http-port 7000 --front broker-1=9981:10041'],
}

/** These follow the help that a process prints by itself. */
export function startExamples(role: string): string {
  return `${textOf(`${role} start`, STARTS[role] ?? [])}\n`
}

function textOf(words: string, examples: readonly string[]): string {
  const lines = examples.map((rest) => `  robust ${words} ${rest}`.trimEnd())
  return `\nExamples:\n${lines.join('\n')}`
}

export const EXAMPLE_COMMANDS = Object.keys(EXAMPLES)
