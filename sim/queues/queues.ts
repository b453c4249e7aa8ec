/**
 * The queues of one run. After the faults, all jobs must get done (Q1). Then the idle queues must make no events, and
 * one more job must reach a parked worker (Q11).
 */

import type { State } from '../../src/services/index.ts'
import { nextAllowed } from '../../src/services/queues/rate-limits.ts'
import { showState } from '../checks/whole.ts'
import type { Cluster } from '../cluster/types.ts'
import { checkAnswers } from './answers.ts'
import { createCallers } from './callers.ts'
import { startListener } from './listeners.ts'
import { startOperator } from './operator.ts'
import { Oracle } from './oracle.ts'
import { checkOutages } from './outages.ts'
import { CHAT, FIRST, SECOND, SERIAL } from './plan.ts'
import { startProducer } from './producers.ts'
import { startServed } from './served.ts'
import { withUploads } from './uploaders.ts'
import { followUploads } from './uploads.ts'
import { startWorker } from './workers.ts'

const WORKERS = [FIRST, FIRST, FIRST, SECOND, SECOND, SERIAL, SERIAL, CHAT]
const PRODUCERS = 2
const LISTENERS = ['a', 'b']
/** A broker asks again for its parked requests within this time. */
const IDLE_MS = 1000
/** Q11 allows a second, because a wake may be lost. */
const MEET_MS = 1000
/** No wake is lost here, so this is enough unless servers must fetch an event that has overtaken another. */
const MEET_IN_ORDER_MS = 400

export type QueueRun = {
  receive(identity: string, body: Uint8Array): boolean
  /** Call this after the faults, whenever the cluster is whole and nothing is under way. */
  isOver(): boolean
  /** The last checks. */
  finish(): void
  describe(): string
}

export function startQueues(cluster: Cluster): QueueRun {
  const { world, check, broker } = cluster
  const { schedule } = world
  const checkUploads = followUploads(cluster)
  const callers = withUploads(cluster, createCallers(cluster), 'jobs')
  const oracle = new Oracle(cluster, callers.calls)
  const [replies, prober] = [callers.open('operator'), callers.open('producer')]
  const operator = startOperator(cluster, replies, () => {
    oracle.catchUp()
    return [oracle.queues, oracle.position]
  })
  checkOutages(cluster, oracle)
  let idle: { at: number; position: number; messages: number } | null = null
  let probe: { at: number; isMet: boolean } | null = null
  let isStopped = false
  const meet = (): void => {
    if (probe === null || probe.isMet) return
    probe.isMet = true
    if (schedule.now - probe.at > (world.keepsOrder ? MEET_IN_ORDER_MS : MEET_MS))
      check.fail(`Q11: a job met a parked take after ${schedule.now - probe.at} ms`)
  }
  const workers = WORKERS.map(({ queue }) => startWorker(world, callers, queue, meet))
  workers.push(...startServed(cluster, callers))
  for (let i = 0; i < PRODUCERS; i++) startProducer(world, callers.open('producer'))
  const jobsOfWorkers = (queue: string): number[] => {
    oracle.catchUp()
    return oracle.ledgers.get(queue)?.ofWorkers ?? []
  }
  const madeOf = (queue: string): number | undefined => oracle.queues.byName.get(queue)?.since
  for (const name of world.weather.terms ? LISTENERS : [])
    startListener(world, callers, name, { jobsOfWorkers, madeOf })

  const isDrained = (): boolean =>
    operator.isContent() && callers.busy === 0 && [...oracle.ledgers.values()].every(({ open }) => open.size === 0)
  /** A clock that was ahead has dated its takes in the future, and the rate holds the next job back until then. */
  const hasRoomInRate = (): boolean => {
    const queue = oracle.queues.byName.get(SECOND.queue)
    const running = cluster.servers.filter(({ replica }) => replica !== null)
    return queue === undefined || running.every((server) => nextAllowed(queue, cluster.times.agreed(server)) === 0)
  }
  const checkIdle = (since: number): void => {
    for (let n = since + 1; n <= oracle.position; n++) {
      const { log, body } = check.lines.get(n)!
      if (log === 'queues') check.fail(`Q11: the idle queue ${body.queue} makes the event ${body.op} at ${n}`)
    }
  }
  return {
    receive: callers.receive,
    isOver() {
      oracle.catchUp()
      if (isStopped) return true
      if (!isDrained()) idle = null
      else if (probe !== null) {
        for (const worker of workers) worker.stop()
        replies.close()
        isStopped = true
      } else if (idle?.messages !== oracle.messages.length) {
        idle = { at: schedule.now, position: oracle.position, messages: oracle.messages.length }
        // This drops late copies of takes that are still parked. They would lease the last job to nobody.
        for (const worker of workers) worker.restart()
      } else if (schedule.now - idle.at >= IDLE_MS && hasRoomInRate()) {
        checkIdle(idle.position)
        probe = { at: schedule.now, isMet: false }
        // A parked take follows an `enqueue`, but must be woken for a `publish`, which a moody service may refuse.
        const job = { channel: SECOND.channel, payload: { of: 'probe' } }
        if (world.weather.moods > 0 || world.random.chance(0.5)) prober.call('enqueue', job, () => {})
        else prober.call('publish', { ...job, user: 'prober' }, () => {})
        world.keepsOrder = world.random.chance(0.5)
      }
      return isStopped
    },
    finish() {
      oracle.catchUp()
      checkUploads(callers.calls.values())
      checkAnswers([...callers.calls.values()], oracle, check)
      if (!probe?.isMet) check.fail('Q11: the last job has met no worker')
      if (broker.parked > 0) check.fail(`Q10: ${broker.parked} requests are parked for clients that have gone`)
      const { state } = cluster.servers.find(({ wanted }) => wanted)!.replica!
      if (showState((state as State).queues) !== showState(oracle.queues))
        check.fail('Q9: the servers differ from a state that has followed the lines through snapshots')
    },
    describe: () =>
      [...oracle.ledgers.values()]
        .flatMap(({ name, open }) => (open.size > 0 ? [`\n    Q1: open in queue ${name}: ${[...open.keys()]}`] : []))
        .join(''),
  }
}
