/** Which results an erasure may remove although nothing says that they are its subject's. */

import { hashOf } from '../../src/protocol/hash.ts'
import type { Manifest } from '../../src/store/compaction/manifest.ts'
import type { Entry, Erased, Proposed } from './history.ts'
import { hasResults, isByUser } from './subjects.ts'

/** A manifest tells names apart only by so many bits. */
const BITS = 1024

export type Past = {
  cut: Proposed
  previous: Manifest | null
  entries: readonly Entry[]
  isGone(job: number): boolean
  /** K37: whether the compactions have had the chance to record whose job a result belongs to. */
  isKnown: MayGo
}

/** Whether what a line says of one of its jobs may go. */
export type MayGo = (entry: Entry, job: number) => boolean

/** The results of a job whose message is gone unrecorded, and may have been the subject's. Users remove none (K13). */
export function doubtfulResults(erasure: Erased, { previous, entries, isGone, isKnown }: Past): MayGo {
  const { subject, upTo } = erasure
  if (isByUser(erasure) || (subject.kind !== 'user' && subject.kind !== 'key')) return () => false
  const isAlike = (user: unknown): boolean =>
    subject.kind === 'user' && typeof user === 'string' && hashOf(user) % BITS === hashOf(subject.user) % BITS
  const channels = new Set(entries.flatMap(({ line, channel }) => (isAlike(line.body.user) ? [channel] : [])))
  const mayOwn = (channel: string | null, job: number): boolean => {
    if (subject.kind === 'key') return subject.channel === channel
    const unknownUpTo = previous?.authors?.find(([name]) => name === channel)?.[1] ?? previous?.position ?? 0
    return channels.has(channel) || job <= unknownUpTo
  }
  // A user has erased these messages, though their lines may still await the room for a rewrite.
  const erased = new Set(subject.kind === 'key' ? previous?.shared?.map(([, job]) => job) : [])
  return (entry, job) =>
    entry.line.n <= upTo &&
    hasResults(entry) &&
    ((isGone(job) && !isKnown(entry, job)) || erased.has(job)) &&
    mayOwn(entry.channel, job)
}

/**
 * K32: the results of deleted queues between a lost line of queues and the compaction that has given it up. That line
 * may have named their channel. A result stays if the messages of all its jobs do.
 * @param lostBy for each lost line, the position of that compaction
 * @param mustGo the lines that the erasures name
 */
export function unclaimedResults(
  erasure: Erased,
  { entries, isGone }: Past,
  lostBy: ReadonlyMap<number, number>,
  mustGo: ReadonlySet<Entry>,
): MayGo {
  if (isByUser(erasure) || !['user', 'key', 'channel'].includes(erasure.subject.kind)) return () => false
  const losses = [...lostBy].filter(([n]) => entries[n - 1]?.file === 'queues')
  const isDeleted = ({ n, body }: Entry['line']): boolean =>
    entries
      .slice(n)
      .some(({ file, line }) => file === 'queues' && line.body.op === 'delete' && line.body.queue === body.queue)
  return (entry, job) =>
    losses.some(([lost, by]) => lost < entry.line.n && entry.line.n < by) &&
    entry.line.n <= erasure.upTo &&
    hasResults(entry) &&
    (isGone(job) || mustGo.has(entries[job - 1]!)) &&
    isDeleted(entry.line)
}
