/**
 * Collects a page of a workflow's *timeline* for `queue.job`, and what has gone wrong in any page. The state forgets
 * the record of a closed workflow, and has only the last attempt of each run. So the timeline is made of the lines that
 * name the workflow.
 */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { splitError } from '../../../protocol/job-error.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { bytesOfPayload, Payload } from '../../../protocol/payload/payload.ts'
import { allows, type Rights } from '../../../protocol/rights.ts'
import { readStepDedupe, STEP_SUFFIX, stepPrefix, uniqueStepName } from '../../../protocol/steps.ts'
import type { FoundStep, Timeline, TimelineEvent } from '../../../services/queues/reads/job-history.ts'
import type { Queue } from '../../../services/queues/types.ts'
import type { Wait } from '../../../services/queues/waits/tables.ts'
import { headOf } from '../../../services/queues/workflows/reopening.ts'
import { entriesOf } from '../../../services/queues/workflows/rewind.ts'
import type { Completion } from '../completion.ts'
import { resultIn } from '../results.ts'
import { type BegunWait, WaitOutcomes } from './wait-outcomes.ts'

const PAGE_EVENTS = 25
/** A signal's `dedupe` counts as new again after this many others. */
const REMEMBERED_EVENTS = 1000
/** The most entries in each of `failed_runs`, `failed_steps` and `missed_waits`. */
const MOST_LISTED = 10

const KIND_OF_WAIT = { sleep: 'sleep', signal: 'wait', cancel: 'deadline' } as const

/** Two servers may each have stored a request that was sent twice. Such events have the same `identity`. */
type Found = { identity: unknown[]; event: Omit<TimelineEvent, 'n' | 'timestamp'>; wait?: BegunWait }

function outcomeOfRun(line: Data): Partial<TimelineEvent> {
  if (line.attempt === undefined) return resultIn(line)
  if (line.cancelled === true) return { outcome: 'cancelled' }
  return { attempt: Number(line.attempt), ...splitError(String(line.error)) }
}

function eventsIn(line: Data): Found[] {
  const { op, n, now, lease, index, attempt, dedupe } = line
  const name = line.name as string | undefined
  if (op === 'again') return [{ identity: [n], event: { kind: 'again', ...resultIn(line) } }]
  if (op === 'cancel') return [{ identity: [op], event: { kind: op } }]
  if (op === 'rewind') return [{ identity: [n], event: { kind: op } }]
  if (op === 'wait')
    return (line.waits as BegunWait[]).map((wait) => ({
      identity: [lease, wait.kind, wait.name, wait.index],
      event: {
        kind: KIND_OF_WAIT[wait.kind],
        ...(wait.kind !== 'cancel' && { name: wait.name }),
        ...(wait.ms !== undefined && { until: Number(now) + wait.ms }),
      },
      wait,
    }))
  if (name === undefined) return []
  if (op === 'signal')
    return [
      { identity: [op, name, dedupe ?? n], event: { kind: 'signal', name, result: new Payload(line.json as string) } },
    ]
  if (op !== 'run') return []
  return [{ identity: [lease, op, name, index, attempt], event: { kind: 'run', name, ...outcomeOfRun(line) } }]
}

const bytesOf = ({ result, name = '', error = '', stack = '' }: TimelineEvent): number =>
  Buffer.byteLength(name + error + stack) + (result instanceof Payload ? bytesOfPayload(result) : 0)

export class TimelineCollector {
  readonly #queue: Queue
  readonly #n: number
  readonly #after: number
  readonly #now: number
  /** Only an open workflow has a record. */
  readonly #record: ReturnType<typeof entriesOf> | null
  readonly #stored: Wait[]
  readonly #cause: number
  readonly #page: Timeline
  #bytes = 0
  readonly #seen = new Set<string>()
  readonly #waits = new WaitOutcomes()
  /** The last attempts of the runs that have not succeeded, oldest first. */
  readonly #failedRuns = new Map<string, TimelineEvent>()

  /** It reads the state at once, before any line is read. @param after the page has the events after this position */
  constructor(queue: Queue, n: number, after: number, now: number) {
    const { againAt, cause } = headOf(queue, n)
    this.#queue = queue
    this.#n = n
    this.#after = after
    this.#now = now
    this.#record = queue.jobs.has(n) ? entriesOf(queue, n) : null
    this.#stored = queue.waits?.waitsOf(n) ?? []
    this.#cause = cause
    this.#page = { events: [], next: null, from: againAt }
  }

  /** Call this with each line of the workflow, oldest first. */
  add(line: Data): void {
    const { n, now } = line as { n: number; now: number }
    this.#waits.passTime(now)
    const events: TimelineEvent[] = []
    for (const found of eventsIn(line).filter(({ identity }) => this.#isNew(identity))) {
      const event = { n, timestamp: now, ...found.event }
      events.push(event)
      if (found.wait !== undefined) this.#waits.begin(found.wait, event)
      if (event.kind === 'signal') this.#waits.addSignal(hashOf(event.name!))
      if (event.kind === 'again') this.#failedRuns.clear()
      if (event.kind !== 'run') continue
      const key = `${line.index} ${event.name}`
      this.#failedRuns.delete(key)
      if (event.error !== undefined) this.#failedRuns.set(key, event)
    }
    this.#waits.follow(line)
    // A wait may end in the line that begins or skips it.
    this.#waits.passTime(now)
    if (n > this.#after && events.length > 0) this.#addToPage(events)
  }

  /** Call this after the last line. A limited key gets only the steps that it may read. */
  async finish(completion: Completion, rights: Rights | null | undefined): Promise<Timeline> {
    const record = this.#record
    if (record === null) this.#waits.close()
    else this.#waits.correct(this.#stored, this.#now)
    // A retry forgets failures, which stay in the lines.
    const standing = record && new Set(record.runs.map(({ line }) => line))
    const runs = [...this.#failedRuns.values()].filter(({ n }) => standing?.has(n) ?? true)
    const waits = this.#waits.events.filter(({ outcome }) => outcome !== undefined)
    const steps = (record?.steps ?? []).filter(
      ({ state, queue }) => ['dead', 'failed', 'dropped'].includes(state) && (!rights || allows(rights, 'read', queue)),
    )
    // The failure of which the workflow has died is never left out.
    const isCause = ({ end }: { end: number }): boolean => end > 0 && end === this.#cause
    const [causeRun, causeStep, causeWait] = [
      record?.runs.find(isCause),
      steps.find(isCause),
      record?.waits.find(isCause),
    ]
    const listedRuns = withFirst(runs.toReversed(), ({ n }) => n === causeRun?.line)
    const listedSteps = await this.#name(withFirst(steps, isCause), completion)
    const cause =
      (causeRun && listedRuns[0]?.name) ??
      (causeStep && this.#nameForRewind(listedSteps[0]!)) ??
      (causeWait && waits.find(({ n, name }) => n === causeWait.line && hashOf(name ?? '') === causeWait.name)?.name)
    const isCancelled = this.#stored.some(
      ({ kind, state, until }) => kind === 'cancel' && (state === 'done' || until <= this.#now),
    )
    return {
      ...this.#page,
      ...(runs.length + steps.length > 0 && { failures: runs.length + steps.length }),
      ...(runs.length > 0 && { failed_runs: listedRuns }),
      ...(steps.length > 0 && { failed_steps: listedSteps }),
      ...(waits.length > 0 && { missed_waits: waits.slice(-MOST_LISTED) }),
      ...(cause !== undefined && { cause }),
      ...(isCancelled && { cancelling: true }),
    }
  }

  #isNew(identity: unknown[]): boolean {
    const text = JSON.stringify(identity)
    if (this.#seen.has(text)) return false
    if (this.#seen.add(text).size > REMEMBERED_EVENTS) this.#seen.delete(this.#seen.values().next().value!)
    return true
  }

  /** The waits of one line stay together, because they have the same position. */
  #addToPage(events: TimelineEvent[]): void {
    const page = this.#page
    if (page.next !== null) return
    for (const event of events) this.#bytes += bytesOf(event)
    const last = page.events.at(-1)
    if (last !== undefined && (page.events.length >= PAGE_EVENTS || this.#bytes > LIMITS.leaseBytes / 2))
      page.next = last.n
    else page.events.push(...events)
  }

  /** A name that several steps have would mean the last of them. */
  #nameForRewind({ n, name }: FoundStep): string {
    if (name === undefined || STEP_SUFFIX.test(name)) return String(n)
    const second = hashOf(stepPrefix(this.#n, this.#queue.name) + uniqueStepName(name, 0, 1))
    return this.#record!.steps.some((step) => step.name === second) ? String(n) : name
  }

  async #name(steps: readonly Omit<FoundStep, 'name'>[], completion: Completion): Promise<FoundStep[]> {
    if (steps.length === 0) return []
    const messages = await completion.messagesOf(steps.map(({ n }) => n).sort((a, b) => a - b))
    return steps.map(({ queue, n }) => {
      const message = messages.get(n)
      return { queue, n, ...(isMap(message) && readStepDedupe(message.dedupe, this.#n, this.#queue.name)) }
    })
  }
}

const withFirst = <Item>(items: readonly Item[], isFirst: (item: Item) => boolean): Item[] =>
  items.toSorted((a, b) => Number(isFirst(b)) - Number(isFirst(a))).slice(0, MOST_LISTED)
