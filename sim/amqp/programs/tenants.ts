/** Customers share a queue with `per_key` and `dead_to`, and name their jobs with `dedupe_until`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Client, JobError } from '../../../src/client/client.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { SIZES } from '../../../src/services/queues/snapshot.ts'
import { askServer } from '../cluster/compaction.ts'
import { skipAhead } from '../faults.ts'
import { fail } from '../ledger/records.ts'
import { TenantLedger } from '../ledger/tenants.ts'
import type { Program, Stage } from '../stage.ts'

const queue = 'builds'
const ALARMS = 'alarms'
const SETTLE_SECONDS = 60

type Act = (stage: Stage, ledger: TenantLedger, client: Client) => Promise<unknown>

const flood: Act = (stage, _, client) => {
  const [key, length] = stage.random.chance(0.3) ? ['big', 15] : [`small ${stage.random.between(1, 5)}`, 1]
  const jobs = Array.from({ length }, () => ({ payload: 0, key, delay_ms: stage.maybe(0.2, 300) }))
  return client.call('enqueue', { channel: queue, jobs })
}

const debounce: Act = async (stage, ledger, client) => {
  const { random } = stage
  const dedupe = `name ${random.between(1, 2)}`
  const job = { payload: 0, dedupe, dedupe_until: random.pick(['taken', 'closed'] as const) }
  Object.assign(job, random.pick([{}, { delay_ms: 500 }, { priority: 1 }, { key: 'big' }]))
  const [holder, wasInUse] = [ledger.named.get(dedupe), ledger.isInUse(dedupe)]
  await client.call('enqueue', { channel: queue, ...(random.chance(0.5) ? job : { jobs: [job] }) }).catch((error) => {
    if (error.code !== 'already_exists') throw error
  })
  if (!wasInUse && ledger.named.get(dedupe) === holder && !holder?.isErased)
    fail('lost', `${dedupe} was free after job ${holder?.line.n}, but no job was added`)
}

/** This worker crashes with each job that it takes. */
const crash: Act = (_, __, client) => client.call('queue.take', { queue, max: 2 })

const operate: Act = async ({ random, cluster }, ledger, client) => {
  const n = random.pick(ledger.where(({ state }) => state === 'dead' || (state !== 'closed' && random.chance(0.05))))
  if (random.chance(0.1)) return client.call('queue.set', { queue, per_key: random.between(0, 3) })
  if (random.chance(0.03)) return client.call('queue.purge', { queue })
  if (random.chance(0.05)) return client.call('queue.set', { queue, dead_keep_ms: random.pick([0, 1000, 3000]) })
  if (n === undefined) return
  if (random.chance(0.15)) return askServer(cluster.servers[0]!, '(erase)', { kind: 'message', message: n })
  return client.call(random.pick(['queue.retry', 'queue.drop'] as const), { queue, jobs: [n] })
}

/** Q59: the newest jobs lie deepest in the backlog. */
const cancel: Act = async ({ random, cluster }, ledger, client) => {
  if (random.chance(0.5)) return
  const { ready } = cluster.servers[0]!.state.queues.sizes
  if (ready < SIZES.ready && random.chance(0.3))
    await client.call('enqueue', { channel: queue, jobs: Array(ready + 10).fill({ payload: 0 }) })
  const n = ledger.where(({ state }) => state === 'waiting').at(-1)
  if (n === undefined) return
  const isOpen = (): boolean => ledger.jobs.get(n)!.state !== 'closed'
  const { jobs, next, stale } = await client.call('queue.jobs', { queue, after: n - 1 })
  if (isOpen() && !stale && jobs[0]?.n !== n && (next ?? n) >= n) fail('lost', `the open job ${n} is not listed`)
  await client.call(random.pick(['queue.retry', 'queue.drop'] as const), { queue, jobs: [n] }).catch((error) => {
    unlessRefused(error)
    if (isOpen()) fail('wrong', `the open job ${n} is out of reach`)
  })
}

/** Sometimes a colleague retries a job of the group first. */
const treatGroup: Act = async ({ random }, ledger, client) => {
  const { groups, dead_since } = await client.call('queue:dead', { queue })
  if (groups.length === 0 || random.chance(0.6)) return
  const { jobs } = random.pick(groups)
  for (const n of jobs) ledger.treated.add(n)
  if (random.chance(0.5)) void client.call('queue.retry', { queue, jobs: [jobs[0]!] }).catch(unlessRefused)
  if (random.chance(0.5)) await sleep(500)
  return client.call(random.pick(['queue.retry', 'queue.drop'] as const), { queue, jobs, dead_since })
}

/** All jobs have this payload. */
const search: Act = async ({ random }, ledger, client) => {
  if (random.chance(0.96)) return
  const [missed, erased] = [new Set(ledger.jobs.keys()), ledger.where(({ isErased }) => isErased)]
  for (let before: string | null | undefined; before !== null;) {
    const { jobs, next } = await client.call('queue:search', { queue, text: '0', before })
    for (const { n } of jobs) if (missed.delete(n) && erased.includes(n)) fail('wrong', `the erased job ${n} is found`)
    before = next
  }
  for (const n of missed) if (ledger.jobs.get(n)!.state !== 'closed') fail('lost', `a search misses job ${n}`)
}

const unlessRefused = (error: unknown): void => {
  if (!(error instanceof CallError && ['not_found', 'full'].includes(error.code))) throw error
}

async function waitForNone(find: () => Promise<number[]> | number[], what: string): Promise<void> {
  for (let second = 0, [n] = await find(); n !== undefined; second++, await sleep(1000), [n] = await find())
    if (second === SETTLE_SECONDS) fail('stuck', `job ${n} of ${queue} ${what}`)
}

/** A read may show the death before any event has noted it. */
async function dropWhenDead(ledger: TenantLedger, client: Client, n: number): Promise<void> {
  for (let looks = 0; looks < 50; looks++, await sleep(40)) {
    if ((await client.call('queue.job', { queue, n })).state !== 'dead') continue
    await client.call('queue.drop', { queue, jobs: [n] })
    return waitForNone(() => (ledger.reported.has(n) ? [] : [n]), 'was shown as dead, and is never reported')
  }
}

/** Q61, Q62: a worker gives back the first of two jobs while `per_key` goes, and the second after its death. */
async function releaseLate(ledger: TenantLedger, client: Client): Promise<void> {
  await client.call('enqueue', { channel: queue, jobs: Array(2).fill({ payload: 0, key: 'late' }) })
  const takes = [await client.call('queue.take', { queue }), await client.call('queue.take', { queue })]
  const [first, second] = takes.map(({ jobs }) => jobs[0]?.n)
  if (first === undefined || second === undefined) return
  const release = (n: number): Promise<unknown> =>
    client.call('queue.finish', { queue, lease: takes[Number(n === second)]!.lease!, released: [n] }).catch((error) => {
      if (error.code !== 'lease_lost') throw error
    })
  await release(first)
  await client.call('queue.set', { queue, per_key: 0 })
  await waitForNone(async () => {
    await client.call('queue.take', { queue })
    return [first, second].filter((n) => ['waiting', 'leased'].includes(ledger.jobs.get(n)!.state))
  }, 'waits for ever')
  await release(second)
}

/** All jobs end, and all deaths are reported, also that of a job whose crash has left the queue without workers. */
async function settle(stage: Stage, ledger: TenantLedger, client: Client, workers: AbortController): Promise<void> {
  if (stage.ledger.cases.has('clock is wrong')) skipAhead(stage)
  await client.call('queue.set', { queue, per_key: 2, dead_to: ALARMS, dead_keep_ms: 0 })
  await waitForNone(() => ledger.where(({ state }) => state === 'waiting' || state === 'leased'), 'never ends')
  workers.abort()
  await client.call('queue.set', { queue, attempts: 1 })
  await client.call('enqueue', { channel: queue, payload: 0 }).catch(unlessRefused)
  const { jobs } = await client.call('queue.take', { queue })
  if (jobs.length > 0 && stage.random.chance(0.5)) await dropWhenDead(ledger, client, jobs[0]!.n)
  const unreported = (): number[] =>
    ledger.where((job) => job.state === 'leased' || (job.owed.length > 0 && !job.isErased))
  await waitForNone(unreported, 'is never reported')
  await releaseLate(ledger, client).catch(unlessRefused)
  await waitForNone(unreported, 'is never reported')
  await client.call('queue.set', { queue, dead_keep_ms: stage.random.pick([1000, 10_000]) })
  if (stage.ledger.cases.has('clock is wrong')) skipAhead(stage, 60_000)
  await waitForNone(() => ledger.where(({ state }) => state === 'dead'), 'never expires')
}

export const tenants: Program = async (stage) => {
  const { cluster, random } = stage
  const loadsAll = cluster.servers[0]!.state.queues.sizes.ready === SIZES.ready
  const ledger = new TenantLedger(loadsAll, (what) => stage.ledger.count(what))
  const [own, { onLine }, workers] = [cluster.connect(), cluster.log, new AbortController()]
  cluster.log.onLine = (line) => {
    if (line.log !== 'publications' || (line.channel !== queue && line.channel !== ALARMS)) onLine(line)
    else if (line.channel === queue) ledger.add(line)
    else ledger.report(line.payload as Data)
    if (line.queue === queue) ledger.change(line)
    if (line.op === 'erase') ledger.erase(line)
  }
  await own.call('channel', { channel: ALARMS })
  await own.call('queue.set', { queue, attempts: random.between(1, 3), lease_ms: 1000, backoff_ms: 50 })
  stage.native('tenants: settings', (client) => client.call('queue.set', { queue, per_key: 2, dead_to: ALARMS }))
  stage.native('tenants: worker', async (client) => {
    const options = {
      // The default name has the real host and process id, on which no seed may depend.
      name: 'worker-1',
      concurrency: random.pick([1, 4]),
      ahead: random.chance(0.3),
      signal: workers.signal,
      onError() {},
    }
    client.work(queue, options, async ({ lease }) => {
      if (stage.isBusy) await sleep(random.pick([1, 150]))
      if (random.chance(0.15)) throw new JobError(`in lease ${lease}`, { final: random.chance(0.5) })
    })
  })
  for (const act of [flood, debounce, crash, operate, cancel, treatGroup, search])
    stage.native(`tenants: ${act.name}`, async (client) => {
      for (; stage.isBusy; await sleep(random.between(1, act === crash ? 2000 : 600)))
        await act(stage, ledger, client).catch(unlessRefused)
    })
  stage.favoured.push('server falls behind', 'server installs a snapshot')
  stage.epilogues.push(() => settle(stage, ledger, own, workers))
}
