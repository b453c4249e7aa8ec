/** Callers await many results of two queues on one channel, while an operator drops and erases jobs. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Client, JobError } from '../../../src/client/client.ts'
import { type Process, running } from '../../virtual/scheduler.ts'
import { askServer } from '../cluster/compaction.ts'
import { fail } from '../ledger/records.ts'
import { ResultLedger } from '../ledger/results.ts'
import type { Program, Stage } from '../stage.ts'

const CHANNEL = 'quotes'
const QUEUES = [CHANNEL, 'audits']
/** Longer than a long poll, whose wake may be lost. */
const SETTLE_SECONDS = 45
/** Shorter than the time after which the broker looks at a poll by itself. */
const WAKE_MS = 600
const LONG_RESULT = 120_000

type Scene = { stage: Stage; ledger: ResultLedger; waits: Set<{ queue: string; n: number; process: Process }> }

async function read({ stage, ledger, waits }: Scene, client: Client, queue: string, n: number): Promise<void> {
  const [wait, wasErased, own] = [{ queue, n, process: running! }, ledger.erased.has(n), new AbortController()]
  if (stage.isBusy && stage.random.chance(0.1)) setTimeout(() => own.abort(), stage.random.between(1, 100))
  waits.add(wait)
  await client.result<object>(queue, n, { signal: own.signal }).then(
    (result) => ledger.checkResult(queue, n, wasErased, result),
    (error) => error === own.signal.reason || ledger.checkError(queue, n, wasErased, error),
  )
  waits.delete(wait)
  stage.ledger.count(wasErased ? 'result asked after its erasure' : 'result compared')
}

async function call(scene: Scene, client: Client): Promise<void> {
  const [{ stage }, { random }] = [scene, scene.stage]
  const jobs = Array.from({ length: random.pick([1, 3, 10, 45]) }, () => ({
    payload: 0,
    priority: stage.maybe(0.1, 1),
  }))
  if (scene.ledger.jobs.length === 0 && random.chance(0.3)) jobs[0]!.payload = LONG_RESULT
  for (const [index, { n }] of (await client.queue(CHANNEL).addMany(jobs)).entries())
    for (let left = jobs[index]!.payload > 0 ? 20 : random.pick([1, 2, 8]); left > 0; left--)
      void read(scene, client, random.pick(QUEUES), n)
  void read(scene, client, CHANNEL, random.pick([1, 2 ** 40, random.pick(scene.ledger.jobs)]))
}

/** It reads the job and its neighbours before and after an erasure, which some servers may not have seen yet. */
async function operate(scene: Scene, client: Client): Promise<void> {
  const [{ ledger }, { random, cluster }] = [scene, scene.stage]
  const n = random.pick(ledger.jobs.slice(-30))
  if (n === undefined) return
  if (random.chance(0.3)) return void (await client.call('queue.drop', { queue: CHANNEL, jobs: [n] }))
  const readAll = (): void => {
    for (const job of ledger.jobs) if (Math.abs(job - n) < 3) void read(scene, client, CHANNEL, job)
  }
  const lagging = random.chance(0.2) ? cluster.servers.slice(1) : []
  for (const server of lagging) {
    cluster.log.holdBack(server.process, 1500)
    // A server notices its lag when a request has waited.
    void askServer(server, 'queues', {})
  }
  if (lagging.length > 0) await sleep(600)
  readAll()
  if ((await askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message: n })) !== null) ledger.erased.add(n)
  readAll()
  // The broker then turns to the servers that lag.
  if (lagging.length > 0) cluster.servers[0]!.process.pause(700)
}

async function settle({ ledger, waits }: Scene): Promise<void> {
  const due = [...waits].filter(({ queue, n, process }) => !process.isDead && ledger.hasEnded(queue, n))
  for (let second = 0; ; second++, await sleep(1000)) {
    const left = due.find((wait) => waits.has(wait))
    if (left === undefined) return
    if (second === SETTLE_SECONDS) fail('stuck', `a reader never learns the end of job ${left.n} of ${left.queue}`)
  }
}

/** Without faults, the end of any job of a poll wakes it. */
async function checkWake(client: Client, queue: string, jobs: readonly number[]): Promise<void> {
  const ends = jobs.map((n) => client.result(queue, n).catch(() => true))
  await sleep(150)
  await client.call('queue.drop', { queue, jobs: jobs.slice(-1) })
  if (!(await Promise.race([ends.at(-1), sleep(WAKE_MS)]))) fail('stuck', 'the end of a job does not wake its poll')
}

const unlessRefused = (error: unknown): void => {
  if (!(error instanceof CallError && ['not_found', 'full'].includes(error.code))) throw error
}

export const results: Program = async (stage) => {
  const { cluster, random } = stage
  const scene: Scene = { stage, ledger: new ResultLedger(CHANNEL), waits: new Set() }
  const [own, { onLine }] = [cluster.connect(), cluster.log]
  const idle = own.queue('unworked')
  cluster.log.onLine = (line) => {
    if (line.channel !== CHANNEL && line.channel !== idle.name) onLine(line)
    scene.ledger.take(line)
  }
  await idle.set()
  const unworked = [(await idle.add(0)).n, (await idle.add(0)).n]
  await checkWake(own, idle.name, unworked)
  await idle.purge()
  for (const queue of QUEUES) {
    await own.call('queue.set', { queue, channel: CHANNEL, attempts: 0, lease_ms: 2000, backoff_ms: 0 })
    stage.native(`worker of ${queue}`, async (client) => {
      client.work<number>(queue, { name: 'w', concurrency: random.pick([2, 16]), onError() {} }, async (job) => {
        if (stage.isBusy && random.chance(0.1)) await sleep(200)
        if (random.chance(0.04)) throw new JobError(`in lease ${job.lease}`, { final: random.chance(0.5) })
        return { n: job.n, lease: job.lease, text: 'x'.repeat(job.payload) }
      })
    })
  }
  for (const act of [call, operate])
    stage.native(`results: ${act.name}`, async (client) => {
      for (; stage.isBusy; await sleep(random.between(1, 1500))) await act(scene, client).catch(unlessRefused)
    })
  stage.favoured.push('server falls behind', 'server installs a snapshot', 'broker is killed')
  stage.epilogues.push(() => settle(scene))
}
