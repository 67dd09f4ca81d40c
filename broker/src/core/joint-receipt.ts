/** One receipt for a message that is published in several parts: settled when all of them are, refused when any is. */
import type { PublishConfirm, PublishOutcome } from './message.ts'

export function jointReceipt(receipt: PublishConfirm, parts: number): PublishConfirm {
  let remaining = parts
  let all: PublishOutcome = 'accepted'
  return {
    refusable: receipt.refusable === true,
    givesUp: receipt.givesUp,
    setAside: receipt.setAside,
    isSilent: receipt.isSilent === true,
    ...(receipt.source && { source: receipt.source }),
    slow: (ms) => receipt.slow?.(ms),
    settle: (outcome) => {
      if (outcome === 'refused') all = outcome
      remaining--
      if (remaining === 0) receipt.settle(all)
    },
  }
}
