/** Workflows of many shapes, while their workers are deployed again and an operator drops, retries and erases jobs. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { CallError, JobError, type WorkflowContext } from '../../../src/client/client.ts'
import { aborted } from '../../../src/platform/base/waiting.ts'
import { countLinks } from '../../../src/services/queues/steps/links.ts'
import { type Process, running } from '../../virtual/scheduler.ts'
import { askServer } from '../cluster/compaction.ts'
import { skipAhead } from '../faults.ts'
import { fail } from '../ledger/records.ts'
import { type JobRecord, type Task, WorkflowLedger } from '../ledger/workflows.ts'
import type { Program, Stage } from '../stage.ts'
import { unless } from './jobs/scene.ts'

/** Only `seats` is a plain queue. */
const QUEUES = ['trips', 'legs', 'seats']
const ROOTS = ['chain', 'fan', 'nested', 'unawaited', 'cycle', 'long', 'endless']
/** Longer than the time for which `close` waits for calls. */
const LONG_MS = 6500
const SETTLE_SECONDS = 150
/** More jobs than a queue with small sizes keeps in memory. */
const WIDE_STEPS = 60
/** A clock that is ahead may end many leases of one job, whose back-off then begins by that clock. */
const LONGEST_BACKOFF_MS = 75 * 60_000

type Scene = {
  stage: Stage
  ledger: WorkflowLedger
  /** What must end by itself, with the process that waits for it. */
  waits: Map<string, Process>
}

type Client = ReturnType<Stage['cluster']['connect']>

/** A plain job has no operations. */
type Context = WorkflowContext<Task> & { lease: number }

async function awaiting({ waits }: Scene, what: string, promise: Promise<unknown>): Promise<void> {
  waits.set(what, running!)
  await promise
  waits.delete(what)
}

async function handle(scene: Scene, client: Client, job: Context): Promise<Task> {
  const [{ stage, ledger }, { kind }] = [scene, job.payload]
  const [{ random }, lease] = [stage, ledger.jobs.get(job.n)!.runs.get(job.lease)!]
  const work = async (ms: number): Promise<void> => {
    lease.isWorking = true
    await sleep(stage.isBusy ? ms : 1)
    lease.isWorking = false
  }
  const begin = (name: string, queue: string, more: Partial<Task> = {}): [Task, Promise<Task>] => {
    const task = { kind: 'leaf', parent: job.n, name, ...more }
    lease.begun.add(name)
    return [task, job.step(name, client.queue<Task, Task>(queue), task, { priority: stage.maybe(0.1, 1) })]
  }
  const step = async (name: string, queue: string, more?: Partial<Task>): Promise<void> => {
    const [task, promise] = begin(name, queue, more)
    const result = await promise
    if (!isDeepStrictEqual(result, task)) fail('wrong', `${JSON.stringify(task)} got ${JSON.stringify(result)}`)
    stage.ledger.count('step done')
  }
  const run = (ms: number): Promise<void> => job.run('work', () => work(ms))
  if (ledger.jobs.get(job.n)!.queue === 'seats') await work(random.pick([1, 1, 30, 400]))
  else if (kind === 'chain') for (const name of ['a', 'b', 'c']) await step(name, 'seats').then(() => run(50))
  else if (kind === 'fan') await Promise.all(Array.from({ length: 1 + (job.n % 50) }, (_, i) => step(`${i}`, 'seats')))
  else if (kind === 'wide') await Promise.all(Array.from({ length: WIDE_STEPS }, (_, i) => step(`${i}`, 'seats')))
  else if (kind === 'nested') await Promise.all(['chain', 'unawaited'].map((one) => step(one, 'legs', { kind: one })))
  else if (kind === 'cycle') await step('out', 'legs', { kind: 'back' })
  else if (kind === 'back') await step('back', 'trips')
  else if (kind === 'unawaited') for (const name of ['a', 'b']) begin(name, 'seats')
  else if (kind === 'endless')
    await job.run('wait', ({ signal }) => awaiting(scene, `the abort of ${job.n} in ${job.lease}`, aborted(signal)))
  else if (kind === 'long') await Promise.resolve(begin('a', 'seats')).then(() => run(LONG_MS))
  if (stage.isBusy && random.chance(kind === 'leaf' ? 0.05 : 0.3))
    throw new JobError('by chance', { final: random.chance(0.3) })
  return job.payload
}

/** Its successor starts only when it has stopped, so it cannot count on that one to run its steps. */
function deploy(scene: Scene, name: string, queues: readonly string[]): void {
  const { stage } = scene
  const onError = (error: unknown): void => {
    if (error instanceof CallError) stage.ledger.count(`attempt failed: ${error.code}`)
    else if (!(error instanceof JobError)) stage.cluster.scheduler.fail(error)
  }
  stage.native(name, async (first) => {
    for (let client = first; ; client = stage.cluster.connect()) {
      for (const queue of queues) {
        const options = { name: 'w', concurrency: stage.random.pick([1, 4, 16]), onError }
        const handler = (job: unknown): Promise<Task> => handle(scene, client, job as Context)
        if (queue === 'seats') client.work(queue, { ...options, ahead: client !== first }, handler)
        else client.workflow(queue).work(options, handler)
      }
      await sleep(stage.random.between(500, 10_000))
      if (!stage.isBusy) return
      await awaiting(scene, `the stop of ${name}`, client.close())
      stage.ledger.count('workers stopped')
    }
  })
}

const unlessClosed = (error: unknown): undefined => {
  if (!(error instanceof CallError && (error.code === 'not_found' || error.retriable))) throw error
}

/** @returns whether it is refused, because the job's failure is final or only its parent can repeat it */
const retry = (client: Client, { queue, n }: JobRecord): Promise<boolean> =>
  client.call('queue.retry', { queue, jobs: [n] }).then(
    () => false,
    (error) => (error instanceof CallError && error.reason === 'final') || (unlessClosed(error) ?? false),
  )

const drop = (client: Client, { queue, n }: JobRecord): Promise<unknown> =>
  client.call('queue.drop', { queue, jobs: [n] }).catch(unlessClosed)

async function operate({ stage, ledger }: Scene, client: Client): Promise<void> {
  const { random, cluster } = stage
  const action = random.pick([drop, drop, retry, retry, 'purge', 'erase'] as const)
  const queue = action === 'erase' ? 'trips' : random.pick(QUEUES)
  const isErasable = (one: { kind: string; runs: Map<number, unknown> }): boolean =>
    one.kind !== 'leaf' && one.runs.size > 0
  const jobs = action === 'erase' ? [...ledger.jobs.values()].filter(isErasable) : ledger.open
  const job = random.pick(jobs.filter((one) => one.queue === queue))
  if (job === undefined) return
  if (action === 'erase') await askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message: job.n })
  else if (action === 'purge') await client.queue('seats').purge()
  else await action(client, job)
}

/** Retries dead jobs, and drops those that can never be done, until nothing is left. */
async function settle({ stage, ledger, waits }: Scene, client: Client): Promise<void> {
  for (let second = 0; ; second++, await sleep(1000)) {
    const stored = stage.cluster.servers[0]!.state.queues
    const steps = new Set(ledger.open.flatMap((job) => [...job.steps.values()]))
    for (const queue of QUEUES)
      for (const { n, state } of (await client.call('queue.jobs', { queue })).jobs) {
        const job = ledger.jobs.get(n)!
        // A dead step that nobody awaits may fill its queue, and no retry of a parent would come for it.
        const isLeftToParent = steps.has(job) && stored.byName.get('seats')!.settings.limit === 0
        if (job.kind === 'endless' || (state === 'dead' && !isLeftToParent && (await retry(client, job))))
          await drop(client, job)
      }
    const [left] = [
      ...[...waits].flatMap(([what, { isDead }]) => (isDead ? [] : what)),
      ...ledger.open.flatMap(({ n, queue, mayBeGone }) =>
        mayBeGone && !stored.byName.get(queue)!.jobs.has(n) ? [] : `job ${n} of ${queue}`,
      ),
      ...(countLinks(stored) > 0 ? ['a link'] : []),
    ]
    if (left === undefined) return
    if (second === SETTLE_SECONDS) fail('stuck', `${left} never ends`)
    if (second === SETTLE_SECONDS / 3 && stage.ledger.cases.has('clock is wrong')) skipAhead(stage, LONGEST_BACKOFF_MS)
  }
}

/** Drops a parent while some of its steps are only in the files. The operator's drops hardly ever meet that case. */
async function dropWideParent(scene: Scene, client: Client): Promise<void> {
  const { sizes, entries } = scene.stage.cluster.servers[0]!.state.queues
  if (sizes.ready >= WIDE_STEPS || entries >= sizes.entries / 2) return
  await client.queue('seats').set({ paused: true })
  const { n } = await client.workflow<Task>('trips').start('wide', { kind: 'wide' })
  await sleep(1000)
  await client.call('queue.drop', { queue: 'trips', jobs: [n] })
  await client.queue('seats').set({ paused: false })
  await sleep(1000)
  await settle(scene, client)
}

/** A worker asks for a step after its job was taken again. The faults hardly ever cause that. */
async function addInFormerLease(scene: Scene, client: Client): Promise<void> {
  const { sizes, entries } = scene.stage.cluster.servers[0]!.state.queues
  if (entries >= sizes.entries / 2) return
  const { n } = await client.workflow<Task>('trips').start('late', { kind: 'endless' })
  await sleep(1000)
  const job = scene.ledger.jobs.get(n)!
  const [lease] = job.runs.keys()
  await retry(client, job)
  await sleep(1000)
  const jobs = [{ payload: { kind: 'leaf', parent: n, name: 'late' }, dedupe: `${n}/trips/late` }]
  if (lease !== undefined)
    await client.call('step:add', { queue: 'trips', n, lease, to: 'seats', jobs }).catch(unless('lease_lost'))
  await settle(scene, client)
}

export const workflows: Program = async (stage) => {
  const { cluster, random } = stage
  const ledger = new WorkflowLedger(QUEUES)
  const scene: Scene = { stage, ledger, waits: new Map() }
  const [own, { onLine }] = [cluster.connect(), cluster.log]
  cluster.log.onLine = (line) => {
    if (!QUEUES.includes(line.channel as string)) onLine(line)
    ledger.take(line)
  }
  for (const queue of QUEUES) {
    const limit = queue === 'seats' ? stage.maybe(0.3, 5) : undefined
    const settings = { attempts: random.pick([0, 2]), leaseMs: random.pick([1000, 9000]), backoffMs: 300, limit }
    await (queue === 'seats' ? own.queue(queue) : own.workflow(queue)).set(settings)
  }
  for (const [index, queues] of random.pick([[QUEUES], [QUEUES, QUEUES], QUEUES.map((one) => [one])]).entries())
    deploy(scene, `workers-${index + 1}`, queues)
  stage.favoured.push('native program is killed', 'native program is paused', 'server installs a snapshot')
  const kinds = Array.from({ length: 4 }, () => random.pick(ROOTS))
  let started = 0
  stage.native('travellers', async (client) => {
    for (; stage.isBusy; await sleep(random.between(1, 1200))) {
      const { n } = await client
        .workflow<Task>('trips')
        .start(`trip ${++started}`, { kind: random.pick(kinds) })
        .catch((error) => (error.code === 'full' ? { n: 0 } : Promise.reject(error)))
      if (n > 0 && !scene.ledger.jobs.has(n)) fail('lost', `job ${n} of trips is accepted and not stored`)
    }
  })
  if (random.chance(0.7))
    stage.native('operator', async (client) => {
      for (; stage.isBusy; await sleep(random.between(1, 2000))) await operate(scene, client)
    })
  for (const epilogue of [settle, dropWideParent, addInFormerLease]) stage.epilogues.push(() => epilogue(scene, own))
}
