/** How the type of an exchange is told apart from the rest: it finds the bindings that a message matches. */
import type { Arguments } from './exchanges.ts'

/** One object for each binding, however many lists it is in: there may be a million. */
export interface BindingRule {
  readonly routingKey: string
  readonly arguments: Arguments
  /** Key of a queue, or name of an exchange. */
  readonly to: string
}

export interface RoutedMessage {
  readonly routingKey: string
  /** Decoded when it is first called. A route that depends on it is not cached. */
  readonly headers: () => Arguments
}

/** False: the destination is gone, and the message does not go there. */
export type Visit<B extends BindingRule> = (binding: B) => boolean

export interface Matcher<B extends BindingRule> {
  /** The headers alone decide, so one match serves all routing keys of a message. */
  readonly isByHeaders?: boolean
  add(binding: B): void
  /** Nothing happens when it is not there. */
  remove(binding: B): void
  /** Calls `visit` for each binding that matches, some more than once. */
  match(message: RoutedMessage, visit: Visit<B>): void
}

export interface ExchangeType {
  /** `settings`: the arguments of the exchange. */
  matcher<B extends BindingRule>(settings: Arguments): Matcher<B>
  /** Why there can be no such exchange; undefined: there can. */
  refusal?(settings: Arguments): string | undefined
  /** Why there can be no such binding. */
  bindingRefusal?(binding: Pick<BindingRule, 'routingKey' | 'arguments'>): string | undefined
}
