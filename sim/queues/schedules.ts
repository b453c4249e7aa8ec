/** Q18 and Q36 to Q39, for the one schedule of a run. Its times are easy to tell without the code under test. */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { readOrigin } from '../../src/protocol/replica.ts'
import type { Call } from './callers.ts'
import type { Judge, Ledger } from './ledger.ts'
import { REMOVED_KEY, SCHEDULE, SECOND } from './plan.ts'

const PERIOD = SCHEDULE.every_ms
const JUMP_MS = 30_000

export class ScheduleLedger {
  exists = false
  lastJob = 0
  /** Null for the operator, and undefined below the level that records it. */
  #owner: unknown
  #mayOverlap = true
  /** The first time that no job has stood for yet. */
  #next: number | null = null
  /** The clocks that servers have shown since the last `fire`. */
  readonly #clocks = new Map<number, number[]>()
  readonly #judge: Judge
  readonly #queues: ReadonlyMap<string, Ledger>
  readonly #calls: ReadonlyMap<string, Call>

  constructor(judge: Judge, queues: ReadonlyMap<string, Ledger>, calls: ReadonlyMap<string, Call>) {
    this.#judge = judge
    this.#queues = queues
    this.#calls = calls
  }

  /** @param quorum the smallest that the run can have  @returns the follow-ups that the line owes */
  follow(line: ParsedLine, quorum: number): Data[] {
    const { fail, count } = this.#judge
    const { op, left } = line.body
    const { now, due, missed, next, since } = line.body as Record<'now' | 'due' | 'missed' | 'next' | 'since', number>
    if (op === 'schedule' || op === 'unschedule') this.#change(line)
    const { rank } = readOrigin(line.origin)!
    if (op === 'clock') this.#clocks.set(rank, [...(this.#clocks.get(rank) ?? []), now])
    if (op !== 'fire' && op !== 'move') return []
    if (!this.exists) fail('Q18: a deleted schedule fires')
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
    return [{ payload: SCHEDULE.payload }]
  }

  #checkLastJob(): void {
    const queue = this.#queues.get(SECOND.queue)!
    const job = queue.open.get(this.lastJob)
    if (job !== undefined && !queue.isDead(job)) this.#judge.fail(`Q37: the schedule fires while job ${job.n} is open`)
    this.#judge.count('schedule fired without overlap')
  }

  #change({ id, body: { op, by, lapsed } }: ParsedLine): void {
    const { fail, count } = this.#judge
    const { user = null, overlap = true } = this.#calls.get(id)!.data
    // A server whose state was behind has not seen that the removed key owns the schedule.
    const isTakenOver = this.#owner === REMOVED_KEY && lapsed !== undefined
    const isForeign = this.exists && by != null && this.#owner !== undefined && this.#owner !== user && !isTakenOver
    if (isForeign && (op === 'unschedule' || overlap !== this.#mayOverlap))
      fail(`Q39: key ${user} changes the schedule of ${this.#owner ?? 'the operator'}`)
    if (op === 'schedule' && this.exists) count(isTakenOver ? 'schedule taken over' : 'schedule set again')
    if (!this.exists) [this.#next, this.#owner, this.lastJob] = [null, undefined, 0]
    if (!isForeign && by !== undefined) this.#owner = user
    this.#mayOverlap = overlap as boolean
    this.exists = op === 'schedule'
  }
}
