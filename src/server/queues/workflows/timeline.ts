/**
 * Collects a page of a workflow's *timeline* for `queue.job`. The state forgets the record of a closed workflow, and
 * has only the last attempt of each run. So the timeline is made of the lines that name the workflow.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { splitError } from '../../../protocol/job-error.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { bytesOfPayload, Payload } from '../../../protocol/payload/payload.ts'
import type { Timeline, TimelineEvent } from '../../../services/queues/reads/job-history.ts'
import { resultIn } from '../results.ts'

const PAGE_EVENTS = 25
/** A signal's `dedupe` counts as new again after this many others. */
const REMEMBERED_EVENTS = 1000

type BegunWait = { kind: 'sleep' | 'signal'; name: string; index: number; ms?: number }

/** Two servers may each have stored a request that was sent twice. Such events have the same `identity`. */
type Found = { identity: unknown[]; event: Omit<TimelineEvent, 'n' | 'timestamp'> }

function eventsIn(line: Data): Found[] {
  const { op, n, now, lease, index, attempt, dedupe } = line
  const name = line.name as string | undefined
  if (op === 'again') return [{ identity: [n], event: { kind: 'again', ...resultIn(line) } }]
  if (op === 'wait')
    return (line.waits as BegunWait[]).map(({ kind, name, index, ms }) => ({
      identity: [lease, kind, name, index],
      event: { kind: kind === 'sleep' ? kind : 'wait', name, ...(ms !== undefined && { until: Number(now) + ms }) },
    }))
  if (name === undefined) return []
  if (op === 'signal')
    return [
      { identity: [op, name, dedupe ?? n], event: { kind: 'signal', name, result: new Payload(line.json as string) } },
    ]
  if (op !== 'run') return []
  const outcome =
    attempt === undefined ? resultIn(line) : { attempt: Number(attempt), error: splitError(String(line.error)).error }
  return [{ identity: [lease, op, name, index, attempt], event: { kind: 'run', name, ...outcome } }]
}

/**
 * @param after the page has the events after this position
 * @param from the position at which an open workflow has last begun again, or 0
 * @returns the page, and the function that fills it; call that with each line of the workflow, oldest first
 */
export function collectTimeline(after: number, from: number): { timeline: Timeline; onLine(line: Data): void } {
  const timeline: Timeline = { events: [], next: null, from }
  const seen = new Set<string>()
  let bytes = 0
  const isNew = ({ identity }: Found): boolean => {
    const text = JSON.stringify(identity)
    if (seen.has(text)) return false
    if (seen.add(text).size > REMEMBERED_EVENTS) seen.delete(seen.values().next().value!)
    return true
  }
  const onLine = (line: Data): void => {
    if (timeline.next !== null) return
    const found = eventsIn(line).filter(isNew)
    const n = line.n as number
    if (n <= after || found.length === 0) return
    const events = found.map(({ event }) => ({ n, timestamp: line.now as number, ...event }))
    for (const { result, name = '', error = '' } of events)
      bytes += Buffer.byteLength(name + error) + (result instanceof Payload ? bytesOfPayload(result) : 0)
    const last = timeline.events.at(-1)
    // The waits of one line stay together, because they have the same position.
    if (last !== undefined && (timeline.events.length >= PAGE_EVENTS || bytes > LIMITS.leaseBytes / 2))
      timeline.next = last.n
    else timeline.events.push(...events)
  }
  return { timeline, onLine }
}
