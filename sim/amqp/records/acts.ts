/** What users, an operator and a plain worker do, again and again while the faults last. */
import { CallError } from '../../../src/client/client.ts'
import { askServer, installSnapshot } from '../cluster/compaction.ts'
import { fail } from '../ledger/records.ts'
import { unless } from '../programs/jobs/scene.ts'
import { ACCOUNTS, CHORES, type Job, QUEUES, TRIPS, WORKFLOW_QUEUES } from './ledger.ts'
import { type Client, type Scene, SIGNAL } from './scene.ts'
import { drawTask } from './stories.ts'

type Act = (scene: Scene, client: Client) => Promise<unknown>

/** With so many open jobs, users start no more. It bounds the cost of a seed. */
const MOST_OPEN = 12

const openTrips = ({ ledger }: Scene): Job[] => ledger.roots.filter(({ queue, isOpen }) => isOpen && queue === TRIPS)

export async function listJobs({ ledger }: Scene, client: Client, queue: string, filter: object): Promise<Job[]> {
  const { jobs } = await client.call('queue.jobs', { queue, ...filter })
  return jobs.map(({ n }) => ledger.jobs.get(n)!)
}

export async function signal(scene: Scene, client: Client, job: Job, dedupe?: string): Promise<void> {
  const value = `${SIGNAL} ${++scene.serial}`
  const reply = await client
    .workflow(TRIPS)
    .signal(job.id, SIGNAL, value, { dedupe })
    .catch((error) => (error instanceof CallError && error.code === 'expired' ? 'late' : unless('not_found')(error)))
  // Once the workflow has ended, its id may be that of another.
  if (!job.isOpen || job.isErased) return
  if (reply === undefined) return fail('lost', `${job} is open, and its signal is refused`)
  const index = job.signals.findIndex((stored) => stored.value === value)
  if (reply === 'late') {
    const mayTimeOut = job.waits > 0 && job.task.isTimed && job.task.story !== 'subscription'
    if (!mayTimeOut || index !== -1) fail('wrong', `${value} for ${job} is refused as late`)
    return scene.ledger.count('signal late')
  }
  if (reply.duplicate !== (index === -1)) fail('wrong', `${value} for ${job} has duplicate: ${reply.duplicate}`)
  scene.ledger.count(reply.duplicate ? 'signal repeated' : reply.taken ? 'signal taken' : 'signal kept')
  // Only here, each stored wait takes a signal.
  if (index === -1 || job.task.story !== 'agent' || job.task.isTimed) return
  if (reply.taken ? index >= job.waits : job.signals[index]!.wasAwaited)
    fail('wrong', `${value} for ${job} has taken: ${reply.taken}`)
}

/** @returns whether the retry is refused as final */
export async function retry({ ledger }: Scene, client: Client, job: Job): Promise<boolean> {
  const isFinal = await client.call('queue.retry', { queue: job.queue, jobs: [job.n] }).then(
    () => false,
    (error) => (error instanceof CallError && error.reason === 'final') || (unless('not_found')(error) ?? false),
  )
  // A failure is also final if a step with the same key has overtaken it.
  const mayBeFinal = job.isFinal || job.hasLegs || (job.task.isParallel && job.task.hasKey)
  if (isFinal && job.parent === undefined && !mayBeFinal)
    fail('wrong', `${job} has not gone on from its failure, and its retry is refused`)
  if (isFinal) ledger.count('retry refused')
  return isFinal
}

const start: Act = async (scene, client) => {
  const { ledger, stage } = scene
  const { roots } = ledger
  if (roots.filter(({ isOpen }) => isOpen).length >= MOST_OPEN) return
  const task = drawTask(stage.random)
  const queue = stage.random.chance(0.8) ? TRIPS : ACCOUNTS
  const known = roots.filter((job) => job.queue === queue && (job.isOpen || stage.random.chance(0.3)))
  const id = stage.maybe(0.35, ...known.map((job) => job.id)) ?? `id ${++scene.serial}`
  const { n, existed } = await (queue === TRIPS
    ? client.workflow(queue).start(id, task)
    : client.queue(queue).add({ ...task, story: 'account' }, { dedupe: id, delayMs: 5 * task.ms }))
  if (n !== 0 && ledger.jobs.get(n)?.id !== id) fail('lost', `the start of ${id} gives job ${n}`)
  if (existed) ledger.count('id in use')
}

/** Sometimes a person clicks twice. */
const answer: Act = async (scene, client) => {
  const { random } = scene.stage
  const trips = openTrips(scene)
  const job = random.pick(random.chance(0.8) ? trips.filter(({ waits }) => waits > 0) : trips)
  if (job === undefined) return
  const dedupe = scene.stage.maybe(0.4, 'first', 'second')
  await Promise.all(Array.from({ length: random.between(1, 2) }, () => signal(scene, client, job, dedupe)))
}

/** Like `retry --dead` and `drop --dead`, or the same for one job. */
const clearDead: Act = async (scene, client): Promise<unknown> => {
  const { ledger, stage } = scene
  const { random } = stage
  const queue = random.pick([TRIPS, CHORES, ...QUEUES])
  // Some steps with keys stay dead, so that the jobs behind them get no help.
  const isNeglected = ({ task }: Job): boolean => queue === CHORES && task.hasKey && task.isParallel
  const dead = (await listJobs(scene, client, queue, { state: 'dead' })).filter((job) => !isNeglected(job))
  const job = random.pick(dead)
  if (job === undefined) return
  if (random.chance(queue === TRIPS ? 0.15 : 0.35))
    return client.call('queue.drop', { queue, jobs: [job.n], dead_since: Number.MAX_SAFE_INTEGER })
  if (random.chance(0.5)) return retry(scene, client, job)
  const { skipped } = await client.call('queue.retry', { queue, jobs: dead.map(({ n }) => n), skip_final: true })
  if (skipped !== undefined && queue !== TRIPS) ledger.count('retry skipped a step')
  return skipped
}

const interfere: Act = async (scene, client): Promise<unknown> => {
  const { ledger, stage } = scene
  const { random, cluster } = stage
  const queue = random.pick(QUEUES)
  const job = random.pick(await listJobs(scene, client, queue, {}))
  if (job === undefined) return
  if (random.chance(0.4)) return retry(scene, client, job)
  if (random.chance(0.6)) return client.queue(queue).drop(job.n)
  if (random.chance(0.5)) return askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message: job.n })
  await client.queue(CHORES).purge()
  return ledger.count('steps purged')
}

const retryDiverged: Act = async (scene, client) => {
  const queue = scene.stage.random.pick(WORKFLOW_QUEUES)
  for (const job of await listJobs(scene, client, queue, { diverged: true })) await retry(scene, client, job)
}

/** The time-out of a subscription's wait must not pass. */
const skip: Act = async (scene, client) => {
  const job = scene.stage.random.pick(openTrips(scene).filter(({ task }) => task.story !== 'subscription'))
  if (job !== undefined) await client.call('workflow:skip', { queue: TRIPS, n: job.n })
}

const readProgress: Act = async (scene, client) => {
  const job = scene.stage.random.pick(openTrips(scene).filter(({ task }) => task.story === 'agent'))
  const status = job && (await client.workflow(TRIPS).get(job.id))
  if (status?.parked === undefined || status.n !== job!.n) return
  if (status.progress === undefined) fail('lost', `${job} is parked, and has no progress`)
  scene.ledger.count('progress read')
}

const takeAsPlainWorker: Act = async ({ ledger }, client) => {
  const refusal = await client.call('queue.take', { queue: TRIPS, waits: true }).catch((error: unknown) => error)
  if (!(refusal instanceof CallError)) return fail('silent', 'a plain worker is not told why it gets no workflow')
  if (refusal.reason !== 'wrong_kind') throw refusal
  ledger.count('plain worker refused')
}

/** A worker that takes a job, and dies. */
const crash: Act = ({ stage: { random } }, client) => {
  const queue = random.pick([CHORES, CHORES, ...QUEUES])
  const workflow = WORKFLOW_QUEUES.includes(queue)
  return client.call('queue.take', { queue, waits: true, workflow, cancels: workflow, wait_ms: 500 })
}

const snapshot: Act = async ({ stage: { cluster, random } }) => installSnapshot(random.pick(cluster.servers))

/** Each with its longest pause, in ms. */
export const ACTS: readonly [Act, number][] = [
  [start, 400],
  [answer, 700],
  [clearDead, 200],
  [interfere, 900],
  [retryDiverged, 2000],
  [skip, 2000],
  [readProgress, 1000],
  [takeAsPlainWorker, 5000],
  [crash, 700],
  [snapshot, 2000],
]
