/** Q18, Q36 to Q39 and Q50 to Q52, for the schedule of one channel. Its times are easy to tell without the code under test. */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { readOrigin } from '../../src/protocol/replica.ts'
import type { Schedules } from '../../src/services/queues/schedules/state.ts'
import type { Call } from './callers.ts'
import type { Judge, Ledger } from './ledger.ts'
import { REMOVED_KEY, SCHEDULE } from './plan.ts'

const PERIOD = SCHEDULE.every_ms
const JUMP_MS = 30_000

type Facts = {
  judge: Judge
  queues: ReadonlyMap<string, Ledger>
  calls: ReadonlyMap<string, Call>
  /** Whether a job holds a name. */
  isTaken(dedupe: unknown): boolean
}

export class ScheduleLedger {
  #exists = false
  #lastJob = 0
  #naming: Data = {}
  /** The first time that has fired, and whose job is not stored. */
  #owedFrom: number | null = null
  #owedTimes = 0
  /** Null for the operator. */
  #owner: unknown
  #mayOverlap = true
  /** The first time that no job has stood for yet. */
  #next: number | null = null
  /** The clocks that servers have shown since the last `fire`. */
  readonly #clocks = new Map<number, number[]>()
  readonly #channel: string
  readonly #facts: Facts

  constructor(channel: string, facts: Facts) {
    this.#channel = channel
    this.#facts = facts
  }

  /** Takes each publication that has an effect. */
  published({ n, body }: ParsedLine): void {
    if (body.schedule === undefined || body.channel !== this.#channel) return
    this.#lastJob = n
    const { due, missed } = body.meta as Record<'due' | 'missed', number>
    if (this.#owedFrom !== null && (due !== this.#owedFrom || missed + 1 !== this.#owedTimes))
      this.#facts.judge.fail(`Q52: job ${n} does not stand for the ${this.#owedTimes} times from ${this.#owedFrom} on`)
    ;[this.#owedFrom, this.#owedTimes] = [null, 0]
  }

  compare({ byId }: Schedules): void {
    if ([...byId.values()].some(({ channel }) => channel === this.#channel) !== this.#exists)
      this.#facts.judge.fail(`Q50: the state is wrong on whether channel ${this.#channel} has its schedule`)
  }

  /** @param quorum the smallest that the run can have  @returns the follow-ups that the line owes */
  follow(line: ParsedLine, quorum: number): Data[] {
    const { fail, count } = this.#facts.judge
    const { op, left, channel } = line.body
    if (op !== 'clock' && channel !== this.#channel) return []
    const { now, due, missed, next, since } = line.body as Record<'now' | 'due' | 'missed' | 'next' | 'since', number>
    if (op === 'schedule' || op === 'unschedule') this.#change(line)
    const { rank } = readOrigin(line.origin)!
    if (op === 'clock') this.#clocks.set(rank, [...(this.#clocks.get(rank) ?? []), now])
    if (op !== 'fire' && op !== 'move') return []
    if (!this.#exists) fail('Q18: a deleted schedule fires')
    const hasMajority = (isFor: (time: number) => boolean): boolean =>
      [...this.#clocks.values()].filter((times) => times.some(isFor)).length >= quorum
    if (left !== undefined && !hasMajority((time) => Math.abs(time - next) <= JUMP_MS + PERIOD))
      fail(`Q36: the schedule goes back to ${next}, although no majority has read that time`)
    if (left === undefined && !hasMajority((time) => time >= (op === 'move' ? since : next - PERIOD)))
      fail(`Q18: the times before ${next} are used up, although no majority has reached them`)
    const expected = this.#next
    this.#next = next
    this.#clocks.clear()
    if (op === 'move') count('schedule moved')
    if (expected === null || op === 'move') return []
    if (due !== expected || next !== due + (missed + 1) * PERIOD)
      fail(`Q18: after ${expected}, a job stands for ${due} and ${missed} more times, up to ${next}`)
    if (this.#owner === REMOVED_KEY) fail('Q38: the schedule of a removed key adds a job')
    if (!this.#mayOverlap) this.#checkLastJob()
    count(missed > 0 ? 'schedule missed times' : 'schedule fired')
    const { dedupe } = this.#naming
    if (dedupe !== undefined && this.#facts.isTaken(dedupe)) fail('Q51: the schedule fires while its name is in use')
    if (dedupe !== undefined) count('schedule named its job')
    if (this.#owedFrom !== null) count('schedule lost a job to its name')
    this.#owedFrom ??= due
    this.#owedTimes += missed + 1
    return [{ payload: SCHEDULE.payload, ...this.#naming }]
  }

  #checkLastJob(): void {
    for (const queue of this.#facts.queues.values()) {
      const job = queue.open.get(this.#lastJob)
      if (job !== undefined && !queue.isDead(job))
        this.#facts.judge.fail(`Q37: the schedule fires while job ${job.n} is open`)
    }
    this.#facts.judge.count('schedule fired without overlap')
  }

  #change({ id, body: { op, by, lapsed } }: ParsedLine): void {
    const { fail, count } = this.#facts.judge
    const { user = null, overlap = true, dedupe, dedupe_until } = this.#facts.calls.get(id)!.data
    // A server whose state was behind has not seen that the removed key owns the schedule.
    const isTakenOver = this.#owner === REMOVED_KEY && lapsed !== undefined
    const isForeign = this.#exists && by != null && this.#owner !== undefined && this.#owner !== user && !isTakenOver
    if (isForeign && (op === 'unschedule' || overlap !== this.#mayOverlap))
      fail(`Q39: key ${user} changes the schedule of ${this.#owner ?? 'the operator'}`)
    if (op === 'schedule' && this.#exists) count(isTakenOver ? 'schedule taken over' : 'schedule set again')
    if (!this.#exists) [this.#next, this.#owner, this.#lastJob] = [null, undefined, 0]
    if (!this.#exists) [this.#owedFrom, this.#owedTimes] = [null, 0]
    this.#naming = { dedupe, dedupe_until }
    if (!isForeign && by !== undefined) this.#owner = user
    this.#mayOverlap = overlap as boolean
    this.#exists = op === 'schedule'
  }
}
