/** Q18, for the one schedule of a run. Its period makes the times easy to tell without the code under test. */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { readOrigin } from '../../src/protocol/replica.ts'
import type { Judge } from './ledger.ts'
import { SCHEDULE } from './plan.ts'

const PERIOD = SCHEDULE.every_ms

export class ScheduleLedger {
  exists = false
  /** The first time that no job has stood for yet. */
  #next: number | null = null
  /** The clocks that servers have shown since the last `fire`. */
  readonly #clocks = new Map<number, number>()
  readonly #judge: Judge

  constructor(judge: Judge) {
    this.#judge = judge
  }

  /** @param quorum the smallest that the run can have  @returns the follow-ups that the line owes */
  follow({ origin, body }: ParsedLine, quorum: number): Data[] {
    const { fail, count } = this.#judge
    const { op, now, due, missed, next } = body as { op: string } & Record<'now' | 'due' | 'missed' | 'next', number>
    if (op === 'schedule' && this.exists) count('schedule set again')
    if (op === 'schedule' || op === 'unschedule') this.exists = op === 'schedule'
    if (op === 'unschedule') this.#next = null
    const { rank } = readOrigin(origin)!
    if (op === 'clock') this.#clocks.set(rank, Math.max(now, this.#clocks.get(rank) ?? 0))
    if (op !== 'fire') return []
    if (!this.exists) fail('Q18: a deleted schedule fires')
    if ([...this.#clocks.values()].filter((time) => time >= next - PERIOD).length < quorum)
      fail(`Q18: the times before ${next} are used up, although no majority has reached them`)
    const expected = this.#next
    this.#next = next
    this.#clocks.clear()
    if (expected === null) return []
    if (due !== expected || next !== due + (missed + 1) * PERIOD)
      fail(`Q18: after ${expected}, a job stands for ${due} and ${missed} more times, up to ${next}`)
    count(missed > 0 ? 'schedule missed times' : 'schedule fired')
    return [{ payload: SCHEDULE.payload }]
  }
}
