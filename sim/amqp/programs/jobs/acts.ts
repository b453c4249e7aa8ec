/** What senders, an operator and an older worker do, again and again while the faults last. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CallError, SendOptions } from '../../../../src/client/client.ts'
import { LEVELS } from '../../../../src/protocol/levels.ts'
import { askServer, installSnapshot } from '../../cluster/compaction.ts'
import type { JobRecord, Task } from '../../ledger/jobs/records.ts'
import { fail } from '../../ledger/records.ts'
import { INNER_KINDS } from './handlers.ts'
import { type Client, QUEUES, type Scene, SIGNALS, unless } from './scene.ts'

type Act = (scene: Scene, client: Client) => Promise<unknown>

const KEYS = ['a', 'b', 'c']
const ROOT_KINDS = [...INNER_KINDS, 'throttled', 'nested', 'nested', 'nested']
/** With so many open jobs, senders pause. It bounds the cost of a seed. */
const MOST_OPEN = 12

export async function signal(scene: Scene, client: Client, job: JobRecord, name: string): Promise<void> {
  const { ledger } = scene
  const value = `value ${++scene.signalsSent}`
  const reply = await client.queue(job.queue.name).signal(job.n, name, value).catch(unless('not_found'))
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

function drawOptions({ stage, ledger }: Scene, queue: string): SendOptions {
  const { random } = stage
  const { serial, per_key: perKey } = ledger.queues.get(queue)!.settings
  const key = stage.maybe(0.5, ...KEYS)
  const mayBeUrgent = !serial && (key === undefined || (Boolean(perKey) && ledger.level >= LEVELS.waits))
  const isNamed = ledger.level >= LEVELS.fairJobs && random.chance(0.1)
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
  const queue = random.chance(0.8) ? 'orders' : 'journal'
  const jobs = Array.from({ length: random.pick([1, 1, 2, 6]) }, (_, i) => ({
    payload: { kind: i % 2 === 0 ? random.pick(ROOT_KINDS) : 'leaf', ms: random.pick([0, 40, 300, 900]) },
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
  const job = random.pick(
    random.pick([waiting, waiting, ledger.open.slice(-3), ledger.open, [...ledger.jobs.values()]]),
  )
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
  if (random.chance(0.85)) return random.chance(0.5) ? queue.retry(job.n) : drop(scene, client, job)
  const isByKey = job.key !== undefined && random.chance(0.5)
  const subject = isByKey ? { kind: 'key', channel: queue.name, key: job.key } : { kind: 'message', message: job.n }
  return askServer(cluster.servers[0]!, '(erase)', subject)
}

/** Q93: a program retries a step, waits, and retries its parent. */
const retryBoth: Act = async ({ ledger, stage }, client) => {
  const parent = ledger.open.find(({ state, diedOf }) => state === 'dead' && diedOf.length > 0)
  const step = ledger.jobs.get(parent?.diedOf[0])
  if (parent === undefined || step === undefined) return
  await client.queue(step.queue.name).retry(step.n).catch(unless('not_found'))
  await sleep(stage.random.pick([10, 30, 100, 1500]))
  const { changedAt, isRevived } = parent
  const isRefused = await client
    .queue(parent.queue.name)
    .retry(parent.n)
    .then(
      () => false,
      (error) => unless('not_found')(error) ?? true,
    )
  const isSame = isRevived && parent.isRevived && parent.changedAt === changedAt && !parent.isErased
  if (isRefused && isSame) fail('wrong', `the first retry of ${parent}, which its step has revived, is refused`)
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

/** It knows no waits. It gives back what it takes, or crashes. @returns whether it was told to upgrade */
export async function takeAsOlderWorker({ stage, ledger }: Scene, client: Client, queue: string): Promise<boolean> {
  const told = new AbortController()
  const onRetry = (refusal: CallError): void => {
    if (refusal.reason !== 'needs_waits') return
    ledger.count('older worker refused')
    told.abort()
  }
  const taken = await client
    .call('queue.take', { queue, max: 2, worker: 'older' }, { onRetry, signal: told.signal })
    .catch((error) => (told.signal.aborted ? null : Promise.reject(error)))
  const crashes = stage.isBusy && stage.random.chance(0.3)
  if (taken?.jobs.length && !crashes)
    await client.call('queue.finish', { queue, lease: taken.lease, released: taken.jobs.map(({ n }) => n) })
  return taken === null
}

const older: Act = (scene, client) => takeAsOlderWorker(scene, client, scene.stage.random.pick(QUEUES))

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
  [retryBoth, 1000],
  [configure, 3000],
  [older, 1000],
  [snapshot, 3000],
]
