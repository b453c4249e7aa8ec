/** Clients that publish in batches. Further copies come in every form, so that copies of an id meet. */
import type { Operation } from '../checks/operation.ts'
import type { Random } from '../random.ts'

export const MOST_IN_BATCH = 6
/** The probability that the broker gives a request to the same server as the last one, so that copies meet there. */
export const SAME_SERVER = 0.3
/**
 * The size of a message between servers in calm weather with batches. The events of a batch then travel in several
 * messages, and become durable one after the other.
 */
export const SPLITTING_BYTES = 300

export const TEXTS = ['olá', 'disse "não"', 'uma linha\ne outra\\', '\u0001\u2028 🎵', '']

/** The messages for a further copy of a batch: all of it, a part, or its unanswered requests one by one. */
export function drawCopy(random: Random, batch: readonly Operation[]): (readonly Operation[])[] {
  const form = random.next()
  if (form < 0.5) return [batch]
  const open = batch.filter(({ answeredAt }) => answeredAt === 0)
  return form < 0.75 ? [open.slice(random.between(0, open.length - 1))] : open.map((one) => [one])
}
