/**
 * Reads the answer of a node, or its silence. A closed port is an answer: the node is down. No answer in time is
 * none: it may be busy, as on a machine with too much to do, so it is asked again, and never called down.
 */
import { type ServiceError, status } from '@grpc/grpc-js'
import { CliError } from './errors.ts'
import { exitCodes } from './exit-codes.ts'

export type Answer<T> =
  | { readonly kind: 'reply'; readonly reply: T }
  | { readonly kind: 'down' }
  | { readonly kind: 'unknown' }

/** One try after the other, five seconds together. */
export const TRIES_MS = [700, 1_500, 2_800]

/** Asks one node until it answers or is known to be down. */
export async function answerTo<T>(
  question: (deadlineMs: number) => Promise<T>,
): Promise<Answer<T>> {
  for (const deadlineMs of TRIES_MS) {
    const answer = await answerOf(question(deadlineMs))
    if (answer.kind !== 'unknown') return answer
  }
  return { kind: 'unknown' }
}

/** Waits for all, or until the replies so far are enough: the others are unknown then. */
export function answersUntil<T>(
  asked: readonly Promise<T>[],
  isEnough: (replies: readonly T[]) => boolean,
): Promise<readonly Answer<T>[]> {
  const answers: Answer<T>[] = asked.map(() => ({ kind: 'unknown' }))
  return new Promise((resolve) => {
    const all = asked.map(async (one, at) => {
      answers[at] = await answerOf(one)
      if (isEnough(repliesOf(answers))) resolve([...answers])
    })
    void Promise.all(all).then(() => resolve(answers))
  })
}

/** Asks several nodes together until one answers. A majority is enough: it does not wait for a node that is frozen. */
export async function answersTo<T>(
  addresses: readonly string[],
  question: (address: string, deadlineMs: number) => Promise<T>,
): Promise<readonly Answer<T>[]> {
  let answers: readonly Answer<T>[] = []
  for (const deadlineMs of TRIES_MS) {
    const asked = addresses.map((address) => question(address, deadlineMs))
    answers = await answersUntil(asked, ({ length }) => length > addresses.length / 2)
    if (answers.some(({ kind }) => kind === 'reply')) return answers
    if (answers.every(({ kind }) => kind === 'down')) return answers
  }
  return answers
}

export function answerOf<T>(asked: Promise<T>): Promise<Answer<T>> {
  return asked.then(
    (reply) => ({ kind: 'reply', reply }),
    (error: unknown) => ({ kind: isDown(error as ServiceError) ? 'down' : 'unknown' }),
  )
}

export function isDown({ code }: ServiceError): boolean {
  return code === status.UNAVAILABLE
}

export function isLate({ code }: ServiceError): boolean {
  return code === status.DEADLINE_EXCEEDED
}

export function repliesOf<T>(answers: readonly Answer<T>[]): readonly T[] {
  return answers.flatMap((answer) => (answer.kind === 'reply' ? [answer.reply] : []))
}

/** `who` did not answer; what it was asked to do may be done. */
export function noAnswer(who: string): CliError {
  return new CliError('NO_ANSWER', {
    message: `${who} did not answer in time`,
    cause:
      'it may be busy, or cut off: whether it is down, and what became of the request, is not known',
    hint: 'the same again',
    exit: exitCodes.tryAgain,
  })
}
