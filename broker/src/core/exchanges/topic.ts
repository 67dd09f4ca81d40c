/**
 * Topic exchange: a binding matches by pattern. Words are joined by `.`; in a pattern `*` is any one word and `#` any
 * number of them, none included, anywhere and as often as one likes. [AMQP 0-9-1 section 3.1.3.3]
 *
 * Patterns without a wildcard are looked up as they are. The others are in a trie, which is followed for all patterns at
 * once, word by word: no pattern can make it look at the same place twice for one word. Below a place that only one
 * pattern has there are no more nodes.
 */
import { DirectMatcher } from './direct.ts'
import type { BindingRule, ExchangeType, Matcher, RoutedMessage, Visit } from './matcher.ts'
import { firstOf, forEachOf, type OneOrMore, withoutValue, withValue } from './one-or-more.ts'

/** All that fit into a key of AMQP 0-9-1. Other protocols have longer keys, and each word may cost a node. */
const WORDS_MAX = 256

export const topic: ExchangeType = {
  matcher: () => new TopicMatcher(),
  bindingRefusal: ({ routingKey }) =>
    hasWildcard(routingKey) && wordsOf(routingKey).length > WORDS_MAX
      ? `a pattern has at most ${WORDS_MAX} words`
      : undefined,
}

const ANY_WORD = '*'
const ANY_WORDS = '#'

class PatternNode<B extends BindingRule> {
  /** The start of the next word in every pattern below. */
  readonly at: number
  /** It was reached by `#`: any word leads to it again. */
  readonly repeats: boolean
  /** By their next word, wildcards included. */
  readonly children = new Map<string, Child<B>>()
  /** Bindings whose pattern ends here. */
  ending: OneOrMore<B> | undefined
  /** The last step that has come here. */
  step = 0

  constructor(at: number, repeats: boolean) {
    this.at = at
    this.repeats = repeats
  }
}

/** A node, or the bindings of the only pattern that goes on there. */
type Child<B extends BindingRule> = PatternNode<B> | OneOrMore<B>

class TopicMatcher<B extends BindingRule> implements Matcher<B> {
  readonly #plain = new DirectMatcher<B>()
  readonly #root = new PatternNode<B>(0, false)
  /** Words that were looked at since the beginning. */
  #steps = 0

  add(binding: B): void {
    const pattern = binding.routingKey
    if (!hasWildcard(pattern)) {
      this.#plain.add(binding)
      return
    }
    let node = this.#root
    for (;;) {
      const word = wordAt(pattern, node.at)
      if (word === undefined) {
        node.ending = withValue(node.ending, binding)
        return
      }
      const child = node.children.get(word)
      if (child instanceof PatternNode) {
        node = child
        continue
      }
      if (child === undefined || firstOf(child).routingKey === pattern) {
        node.children.set(word, withValue(child, binding))
        return
      }
      node = split(node, word, child)
    }
  }

  remove(binding: B): void {
    const pattern = binding.routingKey
    if (!hasWildcard(pattern)) {
      this.#plain.remove(binding)
      return
    }
    const path: { readonly node: PatternNode<B>; readonly word: string }[] = []
    let node = this.#root
    for (;;) {
      const word = wordAt(pattern, node.at)
      if (word === undefined) {
        node.ending = withoutValue(node.ending, binding)
        break
      }
      const child = node.children.get(word)
      path.push({ node, word })
      if (child instanceof PatternNode) {
        node = child
        continue
      }
      const left = withoutValue(child, binding)
      if (left !== undefined) {
        node.children.set(word, left)
        return
      }
      node.children.delete(word)
      path.pop()
      break
    }
    // Nodes that lead nowhere any more go.
    while (node.children.size === 0 && node.ending === undefined) {
      const above = path.pop()
      if (above === undefined) return
      above.node.children.delete(above.word)
      node = above.node
    }
  }

  match(message: RoutedMessage, visit: Visit<B>): void {
    this.#plain.match(message, visit)
    if (this.#root.children.size === 0) return
    const words = wordsOf(message.routingKey)
    let step: Step<B> = { words, visit, number: ++this.#steps, nodes: [] }
    enter(this.#root, step)
    for (const word of words) {
      const { nodes } = step
      if (nodes.length === 0) return
      step = { words, visit, number: ++this.#steps, nodes: [] }
      for (const node of nodes) {
        if (node.repeats) enter(node, step)
        // A word of the message that looks like a wildcard is none.
        if (word !== ANY_WORDS && word !== ANY_WORD) enter(node.children.get(word), step)
        enter(node.children.get(ANY_WORD), step)
      }
    }
    for (const { ending } of step.nodes) forEachOf(ending, visit)
  }
}

/** One word of a message. */
interface Step<B extends BindingRule> {
  readonly words: readonly string[]
  readonly visit: Visit<B>
  readonly number: number
  /** Nodes that the words so far lead to, each once. */
  readonly nodes: PatternNode<B>[]
}

function enter<B extends BindingRule>(child: Child<B> | undefined, step: Step<B>): void {
  let entered = child
  while (entered instanceof PatternNode) {
    if (entered.step === step.number) return
    entered.step = step.number
    step.nodes.push(entered)
    // `#` may be no word at all.
    entered = entered.children.get(ANY_WORDS)
  }
  if (entered === undefined) return
  const pattern = wordsOf(firstOf(entered).routingKey)
  if (patternMatches(pattern, step.words)) forEachOf(entered, step.visit)
}

/** There is a second pattern: the first one moves one word down, into a node in its place. */
function split<B extends BindingRule>(
  above: PatternNode<B>,
  word: string,
  bindings: OneOrMore<B>,
): PatternNode<B> {
  const node = new PatternNode<B>(above.at + word.length + 1, word === ANY_WORDS)
  const next = wordAt(firstOf(bindings).routingKey, node.at)
  if (next === undefined) node.ending = bindings
  else node.children.set(next, bindings)
  above.children.set(word, node)
  return node
}

/** The word that begins there; undefined behind the last one. */
function wordAt(pattern: string, at: number): string | undefined {
  if (at > pattern.length) return undefined
  const end = pattern.indexOf('.', at)
  return end < 0 ? pattern.slice(at) : pattern.slice(at, end)
}

/** The empty key has no word. */
function wordsOf(key: string): readonly string[] {
  return key === '' ? [] : key.split('.')
}

function hasWildcard(pattern: string): boolean {
  if (!pattern.includes(ANY_WORD) && !pattern.includes(ANY_WORDS)) return false
  return wordsOf(pattern).some((word) => word === ANY_WORD || word === ANY_WORDS)
}

/** On a mismatch the last `#` takes one word more: those before it need not change. */
function patternMatches(pattern: readonly string[], words: readonly string[]): boolean {
  let at = 0
  let next = 0
  let afterAny = -1
  let taken = 0
  while (next < words.length) {
    const wanted = pattern[at]
    if (wanted === ANY_WORDS) {
      at++
      afterAny = at
      taken = next
    } else if (wanted !== undefined && (wanted === ANY_WORD || wanted === words[next])) {
      at++
      next++
    } else if (afterAny >= 0) {
      at = afterAny
      taken++
      next = taken
    } else return false
  }
  while (pattern[at] === ANY_WORDS) at++
  return at === pattern.length
}
