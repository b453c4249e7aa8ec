/**
 * Measures what many waiting jobs cost. The cluster is filled only once, while the queue has no worker. Each round
 * restarts the cluster, publishes more, reads the memory of the largest server, and kills a server. Workers then drain
 * the backlog, in turns with a short queue on the same cluster.
 *
 * For the figures without a queue, the queue is deleted, and its jobs remain as publications. Those starts may still
 * apply what followed the last state cache, and the files are longer by then. A faster start with the backlog is
 * therefore no effect of the backlog.
 */

import { connect } from '../../src/client/client.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import type { Cluster } from '../cluster.ts'
import { MILLION, type Say } from '../clusters.ts'
import type { Call } from '../drivers/compasso-jobs.ts'
import { flood } from '../flood.ts'
import { memory, recover, startUp } from '../life.ts'
import { figure } from '../report.ts'
import type { RoundOptions } from '../rounds.ts'
import { until } from '../until.ts'
import { WARM_UP } from '../warm-up.ts'
import type { BacklogWork } from '../works.ts'
import { measureUrgent } from './urgent.ts'

/** The values of each round: with the backlog, and for comparison. */
type Compared = [own: number[], base: number[]]
export type BacklogFigures = Partial<Record<BacklogWork['figure'], Compared>>

type Publish = (channel: string, count: number) => Promise<void>
type Life = Record<'memory' | 'start' | 'recover', number[]>

const BACKLOG = 'backlog'
const SHORT = 'short'
const EMPTY = 'empty'
const LEAST_JOBS = 100_000
/** The most jobs that a queue holds wholly in memory. Both queues are drained in portions of this size. */
const PORTION = 10_000
const WORKERS = 4
const BATCH = 250
/** The publications between a start and the next kill. */
const LOAD = 100_000

/** The number of waiting jobs for a value of `--history`. */
export const backlogOf = (history: number): number => Math.max(LEAST_JOBS, Math.round(history * MILLION))

/** @returns at least the wanted figures */
export async function measureBacklog(
  cluster: Cluster,
  jobs: number,
  bytes: number,
  wanted: readonly BacklogWork['figure'][],
  options: RoundOptions,
  say: Say,
): Promise<BacklogFigures> {
  const client = connect({ broker: cluster.target.broker })
  const call = client.call as Call
  const publish: Publish = (channel, count) => flood(cluster.target.broker, channel, count, bytes)
  try {
    await call('login', { user: 'ana' })
    await call('queue.set', { queue: BACKLOG })
    say(`backlog: publishing ${figure(jobs, 'per second')} jobs`)
    const begun = performance.now()
    await publish(BACKLOG, jobs)
    await becomesWaiting(call, BACKLOG, jobs)
    const took = figure((performance.now() - begun) / 1000, 's')
    say(`backlog: that took ${took} s, and a server has ${figure(await memory(cluster), 'MB')} MB`)
    const first = wanted.includes('urgent') ? { urgent: await compareUrgent(cluster, call, publish, options, say) } : {}
    if (wanted.every((one) => one === 'urgent')) return first
    const load = () => publish(BACKLOG, Math.min(LOAD, Math.floor(jobs / 10)))
    const own = await measureLife(cluster, load, options.rounds, (text) => say(`backlog, with its queue, ${text}`))
    const drain = await measureDrain(call, publish, jobs, options, say)
    for (const queue of [BACKLOG, SHORT]) await call('queue.delete', { queue })
    // This start is not timed, because it may still have to read what happened to the queues.
    await startUp(cluster)
    const base = await measureLife(cluster, load, options.rounds, (text) => say(`backlog, without a queue, ${text}`))
    return {
      ...first,
      memory: [own.memory, base.memory],
      start: [own.start, base.start],
      recover: [own.recover, base.recover],
      drain,
    }
  } finally {
    await client.close(0)
  }
}

/** Each round has a clean start, the same load, and a kill. */
async function measureLife(cluster: Cluster, load: () => Promise<void>, rounds: number, say: Say): Promise<Life> {
  const life: Life = { memory: [], start: [], recover: [] }
  for (let round = 1; round <= rounds; round++) {
    life.start.push(await startUp(cluster))
    await load()
    life.memory.push(await memory(cluster))
    life.recover.push(await recover(cluster, round))
    await cluster.becomesWhole()
    const [start, back] = [life.start, life.recover].map((values) => figure(values.at(-1)!, 's'))
    const held = figure(life.memory.at(-1)!, 'MB')
    say(`round ${round} of ${rounds}: start ${start} s, ${held} MB, ${back} s after kill -9`)
  }
  return life
}

/** Sends urgent jobs to the backlog and to an empty queue in turns. The jobs that the worker takes are replaced. */
async function compareUrgent(
  cluster: Cluster,
  call: Call,
  publish: Publish,
  options: RoundOptions,
  say: Say,
): Promise<Compared> {
  await call('queue.set', { queue: EMPTY })
  const timeOf = async (queue: string, limitSeconds: number): Promise<number> => {
    const { ms, others } = await measureUrgent(cluster.target.broker, queue, limitSeconds)
    await publish(queue, others)
    return ms
  }
  const times = await inTurns([BACKLOG, EMPTY], timeOf, options, (turn, ms) =>
    say(`urgent jobs, ${turn}: ${figure(ms, 'ms')} ms`),
  )
  await call('queue.delete', { queue: EMPTY })
  return times
}

/** Warms up on both queues, and then measures them in an order that changes with each round. */
async function inTurns(
  queues: readonly [own: string, base: string],
  measure: (queue: string, seconds: number) => Promise<number>,
  { rounds, seconds, warmUpSeconds }: RoundOptions,
  progress: (turn: string, value: number) => void,
): Promise<Compared> {
  const values: Compared = [[], []]
  // The usual half minute would use up the backlog.
  for (const queue of queues) await measure(queue, warmUpSeconds ?? WARM_UP.plain)
  for (let round = 1; round <= rounds; round++) {
    for (const index of round % 2 === 1 ? [0, 1] : [1, 0]) {
      const value = await measure(queues[index]!, seconds)
      values[index]!.push(value)
      progress(`${queues[index]}, round ${round} of ${rounds}`, value)
    }
  }
  return values
}

/** Drains the backlog and a short queue in turns. The short one is filled again before each portion, off the clock. */
async function measureDrain(
  call: Call,
  publish: Publish,
  jobs: number,
  options: RoundOptions,
  say: Say,
): Promise<Compared> {
  const { rounds } = options
  await call('queue.set', { queue: SHORT })
  // A small backlog must last for all rounds, and for the warm-up, which takes the jobs that were in memory already.
  const portions = Math.floor(jobs / PORTION / (rounds + 1))
  if (portions === 0) throw new Error(`${jobs} jobs are too few for ${rounds} rounds; raise --history`)
  const rateOf = async (queue: string, limitSeconds: number): Promise<number> => {
    const end = performance.now() + limitSeconds * 1000
    let [drained, ms] = [0, 0]
    do {
      if (queue === SHORT) {
        await publish(SHORT, PORTION)
        await becomesWaiting(call, SHORT, PORTION)
      }
      const begun = performance.now()
      await drainPortion(call, queue)
      ms += performance.now() - begun
      drained++
    } while (drained < portions && performance.now() < end)
    return (drained * PORTION * 1000) / ms
  }
  return inTurns([BACKLOG, SHORT], rateOf, options, (turn, rate) =>
    say(`draining, ${turn}: ${figure(rate, 'per second')} per second`),
  )
}

async function drainPortion(call: Call, queue: string): Promise<void> {
  let unclaimed = PORTION
  const work = async (): Promise<void> => {
    while (unclaimed > 0) {
      const max = Math.min(BATCH, unclaimed)
      unclaimed -= max
      const { lease, jobs } = await call('queue.take', { queue, max, wait_ms: 1000 })
      const done = (jobs as Data[]).map(({ n }) => ({ n }))
      unclaimed += max - done.length
      if (done.length > 0) await call('queue.finish', { queue, lease, done })
    }
  }
  await Promise.all(Array.from({ length: WORKERS }, work))
}

/** `publish` is answered before its message is a job. */
const becomesWaiting = (call: Call, name: string, count: number): Promise<void> =>
  until(async () => {
    const { queues } = await call('queues', {})
    return (queues as Data[]).some(({ queue, waiting }) => queue === name && waiting === count)
  }, `the queue ${name} did not have ${count} waiting jobs`)
