/**
 * Losses: lines that damage has destroyed on all servers, and that the cluster has given up. They are absent from the
 * files as erased lines are. The state remembers their positions, so that their jobs become dead, and the operator
 * learns of them. K28 to K32 in compaction/INVARIANTS.md are the rules.
 */

/** The error of a job that is dead because its line is lost. */
export const DAMAGED = 'damaged'

/** The bytes [from, to) of a file. */
export type ByteRange = [from: number, to: number]

/**
 * The bytes of a file that cannot be proven whole, in rising order. `path` is `<log>.jsonl` or `archive/<name>`. Each
 * range consists of checksum blocks, but in a live file the last one may end where a line begins.
 */
export type LostBytes = { path: string; ranges: ByteRange[] }

/** A log has lost all its lines from position `first` to `last`. Other logs may have lines there. */
export type Gap = { log: string; first: number; last: number }

export type Loss = {
  /** The position of the compaction. The snapshots from this position on are without the lines. */
  n: number
  time: number
  gaps: Gap[]
  /** The positions of the messages whose lines are whole, but whose large payloads have lost a piece. */
  messages?: number[]
  /** An operator has taken note of it, so nothing warns of it any more. */
  isAcknowledged?: true
}

/** The part of the state that lists the losses, oldest first. It is missing until the first one. */
export type WithLosses = { losses?: Loss[] | undefined }

/** The state keeps this many losses. A job of an older one that is still not dead is dropped when it is taken. */
const MAX_LOSSES = 100

export function recordLoss(storage: WithLosses, n: number, time: number, gaps: Gap[], messages: number[] = []): void {
  const loss: Loss = { n, time, gaps, ...(messages.length > 0 && { messages }) }
  storage.losses = [...(storage.losses ?? []), loss].slice(-MAX_LOSSES)
}

export const isInGap = (gaps: readonly Gap[], log: string, n: number): boolean =>
  gaps.some((gap) => gap.log === log && gap.first <= n && n <= gap.last)

export const unacknowledged = ({ losses = [] }: WithLosses): Loss[] => losses.filter((loss) => !loss.isAcknowledged)

const DESCRIBED_PLACES = 3

/** Names the lost lines for people, such as `publications.jsonl, positions 51 to 58`. */
export function describeLosses(
  losses: readonly Pick<Loss, 'gaps' | 'messages'>[],
  maxPlaces = DESCRIBED_PLACES,
): string {
  const places = losses.flatMap(({ gaps, messages = [] }) => [
    ...gaps.map(({ log, first, last }) =>
      first === last ? `${log}.jsonl, position ${first}` : `${log}.jsonl, positions ${first} to ${last}`,
    ),
    ...messages.map((n) => `the payload of message ${n}`),
  ])
  const more = places.length > maxPlaces ? `; and ${places.length - maxPlaces} more` : ''
  return places.slice(0, maxPlaces).join('; ') + more
}
