/** Workers. While the faults last, they crash, pause beyond their leases, fail, and give jobs back. */
import type { Data } from '../../src/protocol/envelope.ts'
import { countFault, type World } from '../world.ts'
import type { Caller, Callers } from './callers.ts'
import { FIRST, LEASE_MS, SECOND, SERIAL, type Work } from './plan.ts'

const WAIT_MS = 2000
const NO_QUEUE_MS = 600
const WORK_MS = 60
const RESTART_MS = 500
/** The probabilities for each round of work. */
const CHANCES = { crash: 0.03, pause: 0.06, extend: 0.1, fail: 0.12, release: 0.06, busy: 0.3 }

type Job = { n: number; payload?: Work }

/** `restart` begins anew on another connection. */
export type Worker = { restart(): void; stop(): void }

/** @param onJob is told of each job that the worker gets */
export function startWorker(world: World, callers: Callers, queue: string, onJob: (n: number) => void): Worker {
  const { random } = world
  const happens = (what: keyof typeof CHANCES): boolean => world.raging && random.chance(CHANCES[what])
  let caller: Caller = callers.open(queue)
  /** Sends a finish that the next take does not wait for. */
  let finisher: Caller = callers.open(queue)
  let isFinishing = false
  let takes = 0
  /** Whether the last reply lets a finish take jobs. */
  let hasMore = false

  const stop = (): void => {
    caller.close()
    finisher.close()
  }
  const restart = (pause = 0): void => {
    stop()
    caller = callers.open(queue)
    finisher = callers.open(queue)
    isFinishing = false
    caller.after(pause, take)
  }
  const crash = (kind: string): void => {
    countFault(world, kind)
    restart(random.between(0, RESTART_MS))
  }
  const drawCounts = (): Data => {
    const most = random.between(1, 6)
    // Every third take asks for all but one of its jobs ahead.
    return ++takes % 3 === 0 && most > 1 ? { max: 1, ahead: most - 1 } : { max: most }
  }
  const begin = ({ lease, jobs = [], more }: Data): void => {
    hasMore = more === true
    for (const { n } of jobs as Job[]) onJob(n)
    work(lease as number, [...(jobs as Job[])])
  }
  const take = (): void => {
    const request = { queue, ...drawCounts(), wait_ms: WAIT_MS, worker: caller.name }
    caller.call('queue.take', { ...request, busy: happens('busy') }, (reply) =>
      reply.code === undefined ? begin(reply) : caller.after(NO_QUEUE_MS, take),
    )
    crashSoon()
  }
  /** Dies while a request is under way or parked. */
  const crashSoon = (): void => {
    if (happens('crash')) caller.after(random.between(0, WORK_MS), () => crash('worker crashed'))
  }
  const work = (lease: number, jobs: Job[]): void => {
    if (jobs.length === 0) return take()
    if (world.raging && jobs.some(({ payload }) => payload?.poison)) return crash('worker poisoned')
    const pause = happens('pause') ? random.between(LEASE_MS / 2, 2 * LEASE_MS) : 0
    if (pause > 0) countFault(world, 'worker paused')
    caller.after(pause + random.between(0, world.raging ? WORK_MS : 0), () => {
      // A worker that has lost its lease goes on all the same.
      const progress = world.weather.priorities ? { progress: [{ n: jobs[0]!.n, value: lease }] } : {}
      if (happens('extend')) caller.call('queue.extend', { queue, lease, ...progress }, () => work(lease, jobs))
      else finish(lease, jobs)
    })
  }
  const finish = (lease: number, jobs: Job[]): void => {
    const some = jobs.splice(0, world.raging && random.chance(0.3) ? random.between(1, jobs.length) : jobs.length)
    const request: Data = { queue, lease }
    if (happens('fail')) {
      const how = random.pick([{}, {}, { delay_ms: 300 }, { final: true }])
      request.failed = [{ n: some.pop()!.n, error: 'no luck', ...how }]
    } else if (happens('release')) request.released = [some.pop()!.n]
    // In a serial queue, the jobs after one that is not done must wait for it.
    if (queue === SERIAL.queue && (request.failed ?? request.released) !== undefined)
      request.released = [...((request.released as number[] | undefined) ?? []), ...jobs.splice(0).map(({ n }) => n)]
    request.done = some.map(({ n }) => ({ n, result: lease }))
    if (queue === FIRST.queue) request.send = some.flatMap(({ n }) => outputsOf(n, lease))
    if (queue === FIRST.queue && world.weather.priorities)
      for (const output of request.send as Data[])
        Object.assign(output, random.pick([{}, { dedupe: `o${lease % 4}` }, output.key ? {} : { priority: 3 }]))
    if (jobs.length === 0 && hasMore && world.weather.finishes && random.chance(0.5))
      caller.call('queue.finish', { ...request, ...drawCounts() }, begin)
    else if (jobs.length > 0 || isFinishing || random.chance(0.5))
      caller.call('queue.finish', request, () => work(lease, jobs))
    else {
      isFinishing = true
      finisher.call('queue.finish', request, () => {
        isFinishing = false
      })
      take()
    }
    crashSoon()
  }
  caller.after(random.between(0, RESTART_MS), take)
  return { restart, stop }
}

/** One or two messages for the second step. */
function outputsOf(n: number, lease: number): Data[] {
  const output = (index: number): Data => ({ channel: SECOND.channel, payload: { of: `${n}/${lease}/${index}` } })
  return n % 2 === 0 ? [output(0)] : [output(0), { ...output(1), key: `k${n % 3}`, delay_ms: n % 5 === 0 ? 200 : 0 }]
}
