/** Which lines belong to the subject of an erasure, written down a second time. */
import { SKIPPED } from '../../src/core/records/lines.ts'
import type { Subject } from '../../src/protocol/storage.ts'
import type { Entry, Erased } from './history.ts'

export function names(subject: Subject, { line: { n, log, body }, channel, parent }: Entry): boolean {
  if (parent !== undefined && names(subject, parent)) return true
  if (subject.kind === 'message') return n === subject.message
  if (subject.kind === 'user' && subject.own !== undefined) {
    const first = log === 'logins' || log === 'passwords' ? subject.own.from : subject.own.since + 1
    return n >= first && (body.user === subject.user || body.src === subject.user)
  }
  if (subject.kind === 'user') return [body.user, body.src, body.dst].includes(subject.user)
  if (subject.kind === 'schedule') return body.schedule === subject.schedule && channel === (subject.channel ?? channel)
  return channel === subject.channel && (subject.kind === 'channel' || body.key === subject.key)
}

export const isByUser = ({ subject }: Erased): boolean => subject.kind === 'user' && subject.own !== undefined

export function jobsIn({ line: { log, body } }: Entry): number[] {
  if (log !== 'queues') return []
  const named = [body.done, body.failed, body.released, body.jobs, body.progress].flatMap((list) => list ?? [])
  return (named as (number | { n: number })[]).map((one) => (typeof one === 'object' ? one.n : one))
}

/** Whether a line has what workers have said of jobs: results, errors or progress. */
export const hasResults = ({ line: { body } }: Entry): boolean => body.op === 'finish' || body.progress !== undefined

/**
 * The lines of an erasure: those that name its subject, and its own; and those that repeat such a line, or tell of its job.
 * @param entries the history up to a compaction
 */
export function linesOf({ n, subject, upTo }: Erased, entries: readonly Entry[]): { named: Entry[]; related: Entry[] } {
  const named = entries.filter((entry) => entry.line.n <= upTo && (entry.line.n === n || names(subject, entry)))
  const ids = new Set(named.map(({ line }) => line.id))
  const positions = new Set(named.map(({ line }) => line.n))
  const isRelated = (entry: Entry): boolean =>
    (entry.file === SKIPPED && ids.has(entry.line.id)) || jobsIn(entry).some((job) => positions.has(job))
  return { named, related: entries.filter((entry) => !positions.has(entry.line.n) && isRelated(entry)) }
}
