/** Coincidences that the faults hardly ever cause. Each seed ends with one, which the usual ledgers judge. */
import { setTimeout as sleep } from 'node:timers/promises'
import { signal } from './acts.ts'
import { CHORES, type Job, type Task, TRIPS } from './ledger.ts'
import type { Client, Scene } from './scene.ts'

type Drill = (scene: Scene, client: Client) => Promise<unknown>

const MS = 3000

async function start({ ledger }: Scene, client: Client, task: Partial<Task>): Promise<Job> {
  const usual = { operations: [], ms: MS, hasKey: false, isParallel: false, isTimed: false, isWrapped: false }
  const { n } = await client.workflow(TRIPS).start('drill', { ...usual, ...task })
  return ledger.jobs.get(n)!
}

/** Starts a subscription whose wait is in an async function. It loses its race, and then a step gets no worker. */
async function stallSubscription(scene: Scene, client: Client, keepsWait: boolean): Promise<Job> {
  await client.queue(CHORES).set({ paused: true })
  const task = { story: 'subscription', ms: 100, hasKey: true, isWrapped: true, isParallel: keepsWait }
  const job = await start(scene, client, task)
  await sleep(MS)
  return job
}

export const DRILLS: readonly Drill[] = [
  // A run is due again after it has lost its race, and was undone.
  (scene, client) => start(scene, client, { story: 'race', failsAfterMs: 0 }),
  // Each attempt makes progress, and then fails.
  (scene, client) => start(scene, client, { story: 'order', operations: ['run', 'run', 'run'], stumbles: true }),
  // A step dies after the deadline of a sleep, which no event has ended yet.
  async (scene, client) => {
    await start(scene, client, {
      story: 'saga',
      operations: ['sleep', 'chore'],
      isParallel: true,
      failsAfterMs: MS + 500,
    })
    await sleep(MS - 500)
    await client.workflow(TRIPS).set({ paused: true })
    await sleep(MS)
    await client.workflow(TRIPS).set({ paused: false })
  },
  // A wait that the handler will race again gets its signal meanwhile.
  async (scene, client) => {
    await signal(scene, client, await stallSubscription(scene, client, true))
    await client.queue(CHORES).set({ paused: false })
  },
  // The next wait takes the second signal before the worker has seen that a loser has the first.
  async (scene, client) => {
    const job = await stallSubscription(scene, client, false)
    await client.workflow(TRIPS).set({ paused: true })
    await client.queue(CHORES).set({ paused: false })
    await sleep(MS)
    const [takes, end] = [job.takesAt.size, performance.now() + MS]
    const resumed = client.workflow(TRIPS).set({ paused: false })
    while (job.takesAt.size === takes && performance.now() < end) await sleep(1)
    await Promise.all([resumed, signal(scene, client, job), signal(scene, client, job)])
  },
]
