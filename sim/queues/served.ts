/**
 * RPC workers, and their caller. Some workers are slower than the caller's retries, and some crash.
 * Q12: a broker gives a call to a second worker only after the connection of the first has closed.
 */
import { REMEMBER_MS } from '../../src/broker/served/memory.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { SERVE } from '../../src/protocol/served.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import type { Caller, Callers } from './callers.ts'
import { SERVED } from './plan.ts'
import type { Worker } from './workers.ts'

const WORKERS = 2
const WAIT_MS = 2000
const SLOW_MS = 2000
const THINK_MS = 600

/** The worker that last got a call, and when it replied. */
type Holder = { worker: Caller; repliedAt: number }

export function startServed({ world, check }: Cluster, callers: Callers): Worker[] {
  const { random, schedule } = world
  const holders = new Map<string, Holder>()

  const hold = (worker: Caller, token: string, id: string): Holder => {
    // A token begins with the run of its broker.
    const key = `${token.split('-')[0]} ${id}`
    const before = holders.get(key)
    if (before !== undefined && before.worker !== worker) {
      countFault(world, 'call for a second worker')
      if (before.worker.isOpen && schedule.now - before.repliedAt < REMEMBER_MS)
        check.fail(`Q12: ${worker.name} gets ${id}, although ${before.worker.name} has got it and is connected`)
    }
    holders.set(key, { worker, repliedAt: Number.POSITIVE_INFINITY })
    return holders.get(key)!
  }
  const startWorker = (): Worker => {
    let worker = callers.open('server')
    const restart = (): void => {
      worker.close()
      worker = callers.open('server')
      poll({})
    }
    const poll = (answer: Data): void =>
      worker.call(SERVE, { name: SERVED, wait_ms: WAIT_MS, ...answer }, ({ call, id, request }) => {
        if (call === undefined) return poll({})
        const holder = hold(worker, call as string, id as string)
        const isSlow = world.raging && random.chance(0.3)
        if (isSlow) countFault(world, 'slow call')
        worker.after(random.between(0, isSlow ? SLOW_MS : 10), () => {
          if (world.raging && random.chance(0.15)) return restart()
          holder.repliedAt = schedule.now
          poll({ call, reply: { echo: (request as Data).number } })
        })
      })
    poll({})
    return { restart, stop: () => worker.close() }
  }
  const workers = Array.from({ length: WORKERS }, startWorker)
  // A late copy of a poll may have got a call that its worker has never seen. Real connections keep their order.
  schedule.after(world.weather.rage + 1, () => {
    for (const worker of workers) worker.restart()
  })

  const caller = callers.open('caller')
  const ask = (number: number): void => {
    if (!world.raging) return
    caller.call(SERVED, { number }, ({ code, echo }) => {
      if (code === undefined) countFault(world, 'call served')
      if (code === undefined && echo !== number) check.fail(`call ${number} gets the reply to call ${echo}`)
      caller.after(random.between(0, THINK_MS), () => ask(number + 1))
    })
  }
  ask(1)
  return workers
}
