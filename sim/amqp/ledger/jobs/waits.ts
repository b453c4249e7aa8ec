/**
 * Follows waits and signals by the lines of the log, and judges what handlers and senders are told of them.
 * Each signal has its name as its `dedupe`, so only the first of a name counts.
 */
import { hashOf } from '../../../../src/protocol/hash.ts'
import type { Line } from '../../cluster/log.ts'
import { fail } from '../records.ts'
import { type Count, type JobRecord, type Moment, type Wait, waitId } from './records.ts'

export const TIMED_OUT = 'timed out'

export type Contender = { kind: 'sleep' | 'signal' | 'step'; name: string }

type StoredWait = { kind: string; name: string; index?: number; ms?: number }

export class WaitLedger {
  readonly #count: Count
  /** The waits whose deadline no line has reached. */
  readonly #ticking = new Set<Wait>()
  /** The waits that had certainly ended at their job's last take. They cannot wake it again. */
  readonly #spent = new Set<Wait>()

  constructor(count: Count) {
    this.#count = count
  }

  passTime({ n, now }: Moment): void {
    for (const wait of this.#ticking) {
      if (wait.until > now) continue
      wait.dueAt = Math.min(wait.dueAt, n)
      this.#ticking.delete(wait)
    }
  }

  /** @returns whether one of the waits is new */
  add(job: JobRecord, line: Line): boolean {
    let hasNew = false
    const now = line.now as number
    if (job.lease !== line.lease && !job.isErased) fail('wrong', `the former lease ${line.lease} of ${job} adds a wait`)
    for (const { kind, name, index = 0, ms = Infinity } of line.waits as StoredWait[]) {
      const id = waitId(kind, name, index)
      const known = job.waits.get(id)
      if (known !== undefined && !(known.mayReopen && known.ms === ms)) continue
      hasNew = true
      job.seen.delete(id)
      const wait = { kind, name, storedAt: line.n, ms, until: now + ms, dueAt: Infinity }
      job.waits.set(id, wait)
      this.#ticking.add(wait)
      if (kind === 'signal' && ms < Infinity) job.timedSignals.add(name)
      if (index > 0) this.#count('name of a wait used again')
    }
    this.passTime({ n: line.n, now })
    return hasNew
  }

  signal(job: JobRecord, line: Line): void {
    const name = line.name as string
    const now = line.now as number
    if (job.signals.has(name)) return
    job.signals.set(name, { n: line.n, now, value: JSON.parse((line.json as string | undefined) ?? 'null') })
    const wait = [...job.waits.values()].findLast((one) => one.kind === 'signal' && one.name === name)
    if (wait === undefined) this.#count('signal early')
    else if (wait.until > now) this.#count('signal awaited')
    else if (!wait.mayReopen && !wait.isCancelled && job.state !== 'dead')
      fail('wrong', `the signal ${name} of ${job} is late, and is kept`)
    if (line.backlog && job.runs.length === 0) this.#count('signal to a backlog')
    if (job.state === 'dead') this.#count('signal to a dead job')
  }

  /** A cancelled wait cannot wake its job. */
  cancel(job: JobRecord, line: Line): void {
    const named = (line.waits as StoredWait[]).map(({ kind, name, index }) => waitId(kind, name, index))
    for (const [id, wait] of job.waits) {
      if (!named.includes(id.replace(` ${wait.name} `, ` ${hashOf(wait.name)} `))) continue
      wait.isCancelled = true
      this.#spent.add(wait)
    }
  }

  noteTake(job: JobRecord, { now }: Moment): void {
    for (const wait of job.waits.values()) if (wait.until <= now || signalOf(job, wait)) this.#spent.add(wait)
  }

  skipSleeps(job: JobRecord, { n }: Moment): void {
    for (const wait of job.waits.values()) if (wait.kind === 'sleep') wait.dueAt = Math.min(wait.dueAt, n)
  }

  /** Q101, for the retry of a dead workflow. */
  reopen(job: JobRecord): void {
    for (const wait of job.waits.values()) if (wait.isCancelled) wait.mayReopen = true
    const last = [...job.waits.values()].at(-1)
    if (last?.kind === 'signal' && last.dueAt < Infinity && job.steps.every(({ n }) => n < last.storedAt))
      last.mayReopen = true
  }

  /** The job has died of this wait's time-out, so its retry waits anew. */
  forget(job: JobRecord, id: string): void {
    job.waits.delete(id)
    job.seen.delete(id)
    this.#count('job died of a time-out')
  }

  /** Whether anything may have ended since the job's last take. */
  mayWake(job: JobRecord): boolean {
    const mayHaveEnded = (wait: Wait): boolean => wait.dueAt < Infinity || signalOf(job, wait) !== undefined
    // A step that is dropped or erased in a backlog ends when its queue gets there, which no line shows.
    const mayEndUnseen = ({ state, isErased, runs }: JobRecord): boolean =>
      isErased || (state === 'dropped' && runs.length === 0)
    if (job.hasNews || job.steps.some(mayEndUnseen)) return true
    return [...job.waits.values()].some((wait) => !this.#spent.has(wait) && mayHaveEnded(wait))
  }

  /** @param outcome a signal's value, or TIMED_OUT, which is also the end of a sleep */
  checkOutcome(job: JobRecord, id: string, outcome: unknown): void {
    const what = `${id} of ${job}`
    const wait = job.waits.get(id) ?? fail('wrong', `${what} has ended, but is not stored`)
    const signal = signalOf(job, wait)
    if (this.#isReplay(job, id, outcome)) this.#count('outcome replayed')
    if (outcome !== TIMED_OUT) {
      if (signal === undefined || signal.value !== outcome)
        fail('wrong', `${what} gives ${outcome}, and the first signal was ${signal?.value}`)
      else if (isTooLate(signal, wait)) fail('wrong', `${what} gets a signal that came after its deadline`)
      return
    }
    if (wait.dueAt === Infinity) fail('wrong', `${what} ends early`)
    if (signal !== undefined && signal.n < wait.dueAt) fail('lost', `${what} times out after its signal`)
    this.#count(wait.kind === 'sleep' ? 'sleep ended' : 'wait timed out')
  }

  checkRace(job: JobRecord, winner: Contender, loser: Contender): void {
    // A step that is retried or added again gets a new end.
    if (job.steps.some(({ isUnsteady }) => isUnsteady)) return
    if (this.#isReplay(job, 'the race', winner.name)) this.#count('race replayed')
    if (hasEndedBefore(job, loser, winner)) fail('wrong', `the ${winner.kind} of ${job} ends second, and wins its race`)
    this.#count(`race won by a ${winner.kind}`)
  }

  /** For a signal that was answered `OK`. No two signals have the same value. */
  checkConfirmed(job: JobRecord, name: string, value: unknown, isDuplicate: boolean): void {
    const first = job.signals.get(name) ?? fail('lost', `the signal ${name} of ${job} is confirmed and not stored`)
    if (isDuplicate === (first.value === value))
      fail('wrong', `the signal ${value} of ${job} has duplicate: ${isDuplicate}, and ${first.value} was the first`)
    if (isDuplicate) this.#count('signal repeated')
  }

  /** For a signal that was answered `expired`. */
  checkLate(job: JobRecord, name: string, value: unknown): void {
    if (!job.timedSignals.has(name) || job.signals.get(name)?.value === value)
      fail('wrong', `the signal ${value} of ${job} is refused as late`)
    this.#count('signal late')
  }

  #isReplay(job: JobRecord, id: string, outcome: unknown): boolean {
    const isKnown = job.seen.has(id)
    if (isKnown && job.seen.get(id) !== outcome)
      fail('wrong', `${id} of ${job} gave ${job.seen.get(id)}, and gives ${outcome} in a replay`)
    job.seen.set(id, outcome)
    return isKnown
  }
}

const signalOf = ({ signals }: JobRecord, { kind, name }: Wait): (Moment & { value: unknown }) | undefined =>
  kind === 'signal' ? signals.get(name) : undefined

const isTooLate = ({ n, now }: Moment, { storedAt, until }: Wait): boolean => n > storedAt && now >= until

/** Whether that is certain. The two were begun together, and are not both sleeps. */
function hasEndedBefore(job: JobRecord, one: Contender, other: Contender): boolean {
  const waitOf = ({ kind, name }: Contender): Wait | undefined => job.waits.get(waitId(kind, name))
  const eventOf = ({ kind, name }: Contender): Moment | undefined =>
    kind === 'step' ? job.stepOf(name)?.doneAt : job.signals.get(name)
  if (one.kind !== 'step' && waitOf(one) === undefined) return false
  if (one.kind === 'sleep') return isTooLate(eventOf(other)!, waitOf(one)!)
  const endedAt = eventOf(one)?.n ?? Infinity
  if (other.kind === 'sleep') return endedAt < waitOf(other)!.dueAt
  // An early signal ends its wait only when that is stored, which a step may precede.
  const storedAt = other.kind === 'step' ? (waitOf(one)?.storedAt ?? 0) : 0
  return Math.max(endedAt, storedAt) < eventOf(other)!.n
}
