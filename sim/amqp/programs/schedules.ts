/** Schedules that the library sets, under faults, jumps of all clocks, and a change of the time zone data. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Data } from '../../../src/protocol/envelope.ts'
import { readOrigin } from '../../../src/protocol/replica.ts'
import { DISPUTED_ZONE, withOtherZoneData } from '../../virtual/zones.ts'
import type { Line } from '../cluster/log.ts'
import { fail } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'

const [PERIOD_MS, HOUR_MS, DAY_MS] = [1000, 3_600_000, 86_400_000]
/** Clocks that differ by less agree. */
const JUMP_MS = 30_000
const WAIT_TIMEOUT_SECONDS = 90

/** Q18 and Q36, by the lines of a schedule for every second. */
class Ticks {
  /** The `due` of each job, by its number. */
  readonly jobs = new Map<number, number>()
  readonly #stage: Stage
  readonly #clocks = new Map<number, number[]>()
  /** The first time that no job stands for yet, or 0. */
  #next = 0
  /** The `due` of the job that the last jump of the clocks has caused. */
  #jumpedFrom = 0
  readonly #mayRepeat = new Set<number>()

  constructor(stage: Stage) {
    this.#stage = stage
  }

  take(line: Line): void {
    const { rank } = readOrigin(line.origin as string)!
    if (line.op === 'clock') this.#clocks.set(rank, [...(this.#clocks.get(rank) ?? []), line.now as number])
    if (line.schedule !== 'tick') return
    if (line.op === 'fire') this.#next ||= line.next as number
    else if (line.op === 'move') this.#move(line)
    else if (line.log === 'publications') this.#add(line.n, line.meta as Record<'due' | 'missed', number>)
  }

  #add(n: number, { due, missed }: Record<'due' | 'missed', number>): void {
    if (due !== this.#next) fail(due < this.#next ? 'doubled' : 'lost', `job ${n} is for ${due}, not for ${this.#next}`)
    if (!this.#mayRepeat.delete(due) && [...this.jobs.values()].includes(due))
      fail('doubled', `job ${n} is the second for ${due}`)
    this.jobs.set(n, due)
    if (missed * PERIOD_MS > JUMP_MS) this.#jumpedFrom = due
    this.#next = due + (missed + 1) * PERIOD_MS
    if (missed > 0) this.#stage.ledger.count('schedule missed times')
  }

  #move({ next, left }: Data): void {
    const { cluster, ledger } = this.#stage
    this.#next = next as number
    // Q36: that job has run early, and a schedule that goes back remembers only its last one.
    if (left !== undefined && this.#jumpedFrom !== [...this.jobs.values()].at(-1)) this.#mayRepeat.add(this.#jumpedFrom)
    ledger.count(left === undefined ? 'schedule returned' : 'schedule went back')
    const isNear = (time: number): boolean => Math.abs(time - this.#next) <= JUMP_MS + PERIOD_MS
    const votes = [...this.#clocks.values()].filter((times) => times.some(isNear)).length
    if (left !== undefined && 2 * votes <= cluster.servers.length)
      fail('doubled', `the schedule goes back to ${next}, which no majority has read`)
  }
}

async function waitUntil(what: string, isDone: () => boolean): Promise<void> {
  for (let second = 0; !isDone(); second++, await sleep(1000))
    if (second === WAIT_TIMEOUT_SECONDS) fail('stuck', `waited in vain for ${what}`)
}

function setClocks({ cluster }: Stage, skewMs: number): void {
  for (const { process } of cluster.servers) process.skewMs = skewMs
  cluster.note(`the clocks of all servers are ${skewMs} ms ahead`)
}

async function jumpClocks(stage: Stage): Promise<void> {
  const ms = stage.random.pick([400 * DAY_MS, 2 * HOUR_MS, -2 * HOUR_MS, -9000 * DAY_MS])
  stage.furthestJumpMs = Math.max(stage.furthestJumpMs, ms)
  // Only a jump ahead extends leases and delays, so only that allows `skipAhead`.
  if (ms > 0) stage.ledger.count('clock is wrong')
  setClocks(stage, ms)
  await sleep(stage.random.between(500, 6000))
  setClocks(stage, 0)
}

/** Q35. */
async function changeZoneData({ cluster }: Stage, lines: readonly Line[], payload: string): Promise<void> {
  const local = new Date(Date.now() + 9 * HOUR_MS + 4000)
  const cron = `${local.getUTCSeconds()} ${local.getUTCMinutes()} ${local.getUTCHours()} * * *`
  await cluster.connect().queue('ticks').schedule('daily', { cron, timezone: DISPUTED_ZONE }, payload)
  const fires = (): Line[] => lines.filter(({ op, schedule }) => op === 'fire' && schedule === 'daily')
  await waitUntil('the first time of the daily schedule', () => fires().length > 0)
  for (const { process } of cluster.servers) withOtherZoneData.add(process)
  await waitUntil('the daily job', () => fires().length > 1)
  const hours = (Number(fires()[1]!.next) - Number(fires()[1]!.due)) / HOUR_MS
  if (hours !== 25) fail('doubled', `the daily schedule is due again after ${hours} hours`)
}

/** Each time gives one job or is counted as missed, and the schedule goes on when the clocks are right again. */
export const schedules: Program = async (stage) => {
  const { cluster, ledger, random } = stage
  const [ticks, lines, handled, { onLine }] = [new Ticks(stage), [] as Line[], new Set<number>(), cluster.log]
  cluster.log.onLine = (line) => {
    onLine(line)
    if (line.channel !== 'ticks') return
    lines.push(line)
    ticks.take(line)
  }
  const [own, overlap] = [cluster.connect().queue('ticks'), random.chance(0.7)]
  const payload = ledger.newMessage().body.toString()
  await own.set({ attempts: 0, leaseMs: 1000, backoffMs: 0 })
  stage.native('scheduler', async (client) => {
    do {
      await client.queue('ticks').schedule('tick', { everyMs: PERIOD_MS }, payload, { overlap })
      await sleep(random.between(1, 5000))
    } while (stage.isBusy)
  })
  // The rules for AMQP queues allow for only one wrong clock.
  const jumped = sleep(random.between(3000, 8000)).then(() =>
    ledger.queues.size === 0 ? jumpClocks(stage) : undefined,
  )
  // The end of the jump would undo another program's `skipAhead`.
  stage.epilogues.unshift(() => jumped)
  stage.epilogues.push(async () => {
    const goesOn = (): Promise<void> => {
      const from = Date.now()
      return waitUntil('a job at the right time', () =>
        [...ticks.jobs.values()].some((due) => due > from && due <= Date.now()),
      )
    }
    setClocks(stage, 0)
    // A lease ends by the clock that has set it, so the worker begins when no fault can make it lose one.
    own.work({ name: 'w' }, ({ n }) => void handled.add(n))
    await goesOn()
    await jumpClocks(stage)
    await goesOn()
    await own.unschedule('tick')
    await changeZoneData(stage, lines, payload)
    await waitUntil('the worker to get all jobs', () => [...ticks.jobs.keys()].every((n) => handled.has(n)))
  })
}
