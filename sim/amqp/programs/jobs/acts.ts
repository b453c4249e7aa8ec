/** What senders, an operator and a crashing worker do, again and again while the faults last. */
import { CallError, type SendOptions } from '../../../../src/client/client.ts'
import { askServer, installSnapshot } from '../../cluster/compaction.ts'
import type { JobRecord, Task } from '../../ledger/jobs/records.ts'
import { fail } from '../../ledger/records.ts'
import { INNER_KINDS } from './handlers.ts'
import { type Client, QUEUES, type Scene, SIGNALS, unless, WORKFLOW_QUEUES } from './scene.ts'

type Act = (scene: Scene, client: Client) => Promise<unknown>

const KEYS = ['a', 'b', 'c']
const ROOT_KINDS = [...INNER_KINDS, 'nested', 'nested', 'nested']
/** With so many open jobs, senders pause. It bounds the cost of a seed. */
const MOST_OPEN = 12

export async function signal(scene: Scene, client: Client, job: JobRecord, name: string): Promise<void> {
  const { ledger } = scene
  const value = `value ${++scene.signalsSent}`
  const request = { queue: job.queue.name, n: job.n, name, value, dedupe: name }
  const reply = await client
    .call('queue:signal', request)
    .catch((error) => (error instanceof CallError && error.code === 'expired' ? 'late' : unless('not_found')(error)))
  if (reply === 'late') return ledger.waits.checkLate(job, name, value)
  if (reply !== undefined) return ledger.waits.checkConfirmed(job, name, value, reply.duplicate)
  if (job.isOpen && !job.isErased) fail('lost', `${job} is open, and its signal is refused`)
  if (job.signals.get(name)?.value === value) fail('wrong', `a signal to ${job} is refused, and counts`)
  ledger.count('signal refused')
}

export async function drop({ ledger }: Scene, client: Client, job: JobRecord): Promise<void> {
  const { leased } = await client.call('queue.drop', { queue: job.queue.name, jobs: [job.n] })
  if (leased === undefined || job.isErased) return
  if (leased.includes(job.n) !== job.dropped?.wasLeased) fail('wrong', `the drop of ${job} says leased: [${leased}]`)
  if (leased.length > 0) ledger.count('leased job dropped')
}

/** @returns whether it is refused as final */
export const retry = (client: Client, { queue, n }: JobRecord): Promise<boolean> =>
  client.call('queue.retry', { queue: queue.name, jobs: [n] }).then(
    () => false,
    (error) => (error instanceof CallError && error.reason === 'final') || (unless('not_found')(error) ?? false),
  )

function drawOptions({ stage, ledger }: Scene, queue: string): SendOptions {
  const { random } = stage
  const { serial, per_key: perKey, workflow } = ledger.queues.get(queue)!.settings
  const key = stage.maybe(0.5, ...KEYS)
  const mayBeUrgent = !serial && (key === undefined || Boolean(perKey))
  const isNamed = !workflow && random.chance(0.1)
  return {
    key,
    priority: mayBeUrgent ? stage.maybe(0.3, 1, 2) : undefined,
    delayMs: stage.maybe(0.15, 400),
    ...(isNamed && { dedupe: `${queue} only`, dedupeUntil: 'closed' }),
  }
}

const send: Act = async (scene, client) => {
  const { ledger, stage } = scene
  const { random } = stage
  if (ledger.open.length >= MOST_OPEN) return
  const queue = random.pick(['orders', 'orders', 'orders', 'orders', 'chores', 'journal'])
  const kinds = queue === 'orders' ? ROOT_KINDS : ['leaf', 'throttled', 'throttled']
  const jobs = Array.from({ length: random.pick([1, 1, 2, 6]) }, (_, i) => ({
    payload: { kind: i % 2 === 0 ? random.pick(kinds) : 'leaf', ms: random.pick([0, 40, 300, 900]) },
    ...drawOptions(scene, queue),
  }))
  // A change of settings may overtake a priority.
  const added = await client.queue<Task>(queue).addMany(jobs).catch(unless('bad_request'))
  for (const { n } of added ?? []) if (!ledger.jobs.has(n)) fail('lost', `job ${n} is accepted and not stored`)
}

/** Sometimes two people answer at once. */
const answer: Act = async (scene, client) => {
  const { ledger, stage } = scene
  const { random } = stage
  const waiting = ledger.open.filter(({ waits }) => [...waits.values()].some(({ kind }) => kind === 'signal'))
  const jobs = random.pick([waiting, waiting, ledger.open.slice(-3), ledger.open, [...ledger.jobs.values()]])
  const job = random.pick(jobs.filter(({ queue }) => queue.settings.workflow))
  if (job === undefined) return
  const names = Array.from({ length: random.between(1, 2) }, () => random.pick(SIGNALS))
  await Promise.all(names.map((name) => signal(scene, client, job, name)))
}

const operate: Act = async (scene, client) => {
  const { ledger, stage } = scene
  const { random, cluster } = stage
  const isWanted = random.pick<(job: JobRecord) => boolean>([
    ({ state }) => state === 'dead',
    ({ state }) => state === 'leased',
    ({ isParked }) => isParked,
    ({ owned }) => owned.size > 0,
    () => true,
  ])
  const job = random.pick(ledger.open.filter(isWanted))
  if (job === undefined) return
  const queue = client.queue(job.queue.name)
  if (random.chance(0.04)) return queue.purge()
  if (random.chance(0.85)) return random.chance(0.5) ? retry(client, job) : drop(scene, client, job)
  const isByKey = job.key !== undefined && random.chance(0.5)
  const subject = isByKey ? { kind: 'key', channel: queue.name, key: job.key } : { kind: 'message', message: job.n }
  return askServer(cluster.servers[0]!, '(erase)', subject)
}

const configure: Act = ({ stage: { random } }, client) =>
  client
    .queue(random.pick(['orders', ...QUEUES]))
    .set(
      random.pick([
        { serial: false, perKey: random.between(0, 2) },
        { serial: random.chance(0.5), perKey: 0 },
        { concurrency: random.pick([0, 2]) },
        { attempts: random.between(1, 3) },
        { timeoutMs: random.pick([0, 2000]) },
        { paused: random.chance(0.5) },
      ]),
    )

/** A worker that gives back what it takes, or dies. */
const crash: Act = async ({ stage: { random } }, client) => {
  const queue = random.pick(QUEUES)
  const workflow = WORKFLOW_QUEUES.includes(queue)
  const { lease, jobs } = await client.call('queue.take', { queue, max: 2, waits: true, workflow, cancels: workflow })
  if (jobs.length > 0 && random.chance(0.7))
    await client.call('queue.finish', { queue, lease, released: jobs.map(({ n }) => n) })
}

const snapshot: Act = async ({ stage: { cluster, random }, ledger }) => {
  const server = random.pick(cluster.servers)
  const isPacked = ({ n, queue }: JobRecord): boolean =>
    server.state.queues.byName.get(queue.name)?.jobs.packed?.get(n) !== undefined
  if (ledger.open.some((job) => job.isParked && isPacked(job))) ledger.count('parked job packed')
  installSnapshot(server)
}

/** Each with its longest pause, in ms. */
export const ACTS: readonly [Act, number][] = [
  [send, 700],
  [answer, 700],
  [operate, 800],
  [configure, 3000],
  [crash, 1000],
  [snapshot, 3000],
]
