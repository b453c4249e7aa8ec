/** Cases that need a calm cluster, or that chance hardly ever brings about. One of them ends each run. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { SendOptions } from '../../../../src/client/client.ts'
import { LIMITS } from '../../../../src/protocol/limits.ts'
import type { Random } from '../../../random.ts'
import { installSnapshot } from '../../cluster/compaction.ts'
import { skipAhead } from '../../faults.ts'
import type { JobRecord, Task } from '../../ledger/jobs/records.ts'
import { fail } from '../../ledger/records.ts'
import { drop, signal } from './acts.ts'
import { startWorker } from './handlers.ts'
import { type Client, DAY_MS, type Scene, waitForNone } from './scene.ts'
import { compareServers } from './settle.ts'

type Story = (scene: Scene, client: Client) => Promise<unknown>

const adding =
  (queue: string) =>
  async (scene: Scene, client: Client, tasks: Task[], options: SendOptions = {}): Promise<JobRecord[]> => {
    const added = await client.queue<Task>(queue).addMany(tasks.map((payload) => ({ payload, ...options })))
    return added.map(({ n }) => scene.ledger.jobs.get(n)!)
  }

const add = adding('front')
const addPlain = adding('side')

const untilParked = (jobs: readonly JobRecord[]): Promise<void> =>
  waitForNone(() => jobs.find(({ isParked }) => !isParked), 'is never parked')

/** Jobs share one slot of the worker, the queue and their key, and outlast their lease and their time limit. */
const night: Story = async (scene, client) => {
  const { stage, ledger } = scene
  await client.queue('front').set({ concurrency: 1, perKey: 1, timeoutMs: 1500, attempts: 1 })
  for (const queue of ['front', 'side']) startWorker(scene, client, queue, { concurrency: 1 })
  const tasks = ['sleeper', 'patient', 'delegate', 'sleeper'].map((kind) => ({ kind, ms: DAY_MS }))
  const jobs = await add(scene, client, tasks, { key: 'a' })
  await untilParked(jobs)
  // A take may share the commit of the last finish.
  await sleep(200)
  const { position } = stage.cluster.log
  installSnapshot(stage.random.pick(stage.cluster.servers))
  await sleep(2000)
  const line = stage.cluster.log.lines.find(({ n, queue }) => n > position && queue === 'front')
  if (line !== undefined) fail('unbounded', `all jobs are parked, and line ${line.n} has a ${line.op}`)
  const listed = await client.call('queue.jobs', { queue: 'front', parked: true })
  const kinds = listed.jobs.map((job) => job.waits_for?.[0]?.kind).join()
  if (kinds !== 'sleep,signal,step,sleep') fail('silent', `the parked jobs are shown as waiting for ${kinds}`)
  compareServers(scene)
  ledger.count('parked jobs are quiet')
  await client.call('workflow:skip', { queue: 'front', n: jobs[0]!.n })
  await waitForNone(() => jobs[0]!.isOpen && jobs[0], 'sleeps on after its time was skipped')
  skipAhead(stage, 2 * DAY_MS)
}

/** A job of a serial lease is dropped before its turn, or while it runs. */
const cancellation: Story = async (scene, client) => {
  const { random } = scene.stage
  await client.queue('side').set({ serial: true, leaseMs: 9000 })
  const jobs = await addPlain(scene, client, Array(6).fill({ kind: 'leaf', ms: random.pick([600, 1500]) }))
  startWorker(scene, client, 'side', { concurrency: 8 })
  await waitForNone(() => jobs[0]!.state === 'waiting' && jobs[0], 'is never taken')
  const victim = random.pick(jobs.filter(({ runs }) => !runs[0]?.hasReturned).slice(1))
  const isRunning = random.chance(0.5)
  while (isRunning && victim.isOpen && !victim.runs[0]?.isWorking) await sleep(5)
  scene.ledger.count(isRunning ? 'running job of a serial lease dropped' : 'job dropped before its turn')
  await drop(scene, client, victim)
}

/** The step of a parked job crashes the last worker of its queue, so no take ends its lease. */
const lastWorker: Story = async (scene, client) => {
  await client.queue('side').set({ attempts: 1 })
  startWorker(scene, client, 'front', { concurrency: 1 })
  const jobs = await add(scene, client, [{ kind: 'delegate', ms: 0 }])
  await untilParked(jobs)
  await client.call('queue.take', { queue: 'side' })
  await waitForNone(() => jobs.find(({ isOpen }) => isOpen), 'never hears of the death of its step')
}

/** Signals and a held key reach jobs that are only in the files, if memory is small. */
const backlog: Story = async (scene, client) => {
  const { random, cluster } = scene.stage
  const [queue, first, waiting] = random.pick([
    ['front', 'naps', 'patient'],
    ['side', 'throttled', 'leaf'],
  ] as const)
  const add = adding(queue)
  await client.queue(queue).set({ perKey: 2 })
  await add(scene, client, [{ kind: first, ms: 500 }], { key: 'a' })
  await add(scene, client, Array(12).fill({ kind: 'leaf', ms: 0 }))
  const jobs = await add(scene, client, Array(4).fill({ kind: waiting, ms: 0 }), { key: 'a' })
  await add(scene, client, [{ kind: 'leaf', ms: 0 }], { key: 'a', priority: 1 })
  if (queue === 'front') await Promise.all(jobs.map((job) => signal(scene, client, job, 'yes')))
  await drop(scene, client, jobs[1]!)
  installSnapshot(random.pick(cluster.servers))
  startWorker(scene, client, queue, { concurrency: 4 })
}

/** A parked job awaits a descendant that waits behind it for their key. No worker has either of them. */
const deadlock: Story = async (scene, client) => {
  await client.queue('front').set({ perKey: 1 })
  for (const queue of ['front', 'back']) startWorker(scene, client, queue, { concurrency: 1 })
  const [root] = await add(scene, client, [{ kind: 'cycle', ms: 0 }], { key: 'cycle' })
  await untilParked([root!])
  await client.queue('front').set({ paused: true })
  await waitForNone(() => !root!.steps[0]!.isParked && root!.steps[0], 'is never parked')
  await client.queue('front').set({ perKey: 0, paused: false })
  await waitForNone(async () => {
    await sleep(2000)
    return !JSON.stringify(await client.call('queues', { details: true })).includes('"deadlock"') && root
  }, 'is in a deadlock that nothing shows')
  scene.ledger.count('deadlock of parked jobs shown')
  await drop(scene, client, root!)
}

/** The servers have room for few waits. Jobs beyond that lose no attempt, and awaited signals are still taken. */
const crowd: Story = async (scene, client) => {
  const { stage, ledger } = scene
  await client.queue('front').set({ attempts: 1 })
  const jobs = await add(scene, client, Array(5).fill({ kind: 'patient', ms: 0 }))
  let accepted = 1
  // A server sets this from its JOBS_IN_MEMORY after each step.
  for (const { state } of stage.cluster.servers)
    Object.defineProperty(state.queues, 'accepted', { get: () => accepted, set() {} })
  startWorker(scene, client, 'front', { concurrency: 1 })
  await waitForNone(() => jobs.find(({ isParked, due }) => !isParked && due === 0), 'is neither parked nor postponed')
  if (jobs.some(({ due }) => due > 0)) ledger.count('no room for a wait')
  await signal(scene, client, jobs[0]!, 'yes').catch((error) => fail('stuck', `${jobs[0]} gets no signal: ${error}`))
  accepted = LIMITS.jobsInMemory
  skipAhead(stage, DAY_MS)
}

/** A worker has taken jobs of a key ahead when the first of them holds that key. */
const throttling: Story = async (scene, client) => {
  await client.queue('side').set({ perKey: 8 })
  await addPlain(scene, client, Array(6).fill({ kind: 'leaf', ms: 0 }))
  await addPlain(scene, client, Array(4).fill({ kind: 'throttled', ms: 200 }), { key: 'a' })
  startWorker(scene, client, 'side', { concurrency: 1, ahead: true })
}

/** A deadlock takes 15 s to show, so it is rare. */
export const drawStory = (random: Random): Story =>
  random.chance(0.05) ? deadlock : random.pick([night, cancellation, lastWorker, backlog, crowd, throttling])
