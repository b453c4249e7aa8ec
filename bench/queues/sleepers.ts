/**
 * Measures what sleeping workflows cost a cluster of nodes, and checks that each survives a kill of all processes. The
 * same cluster is first measured without sleepers, after some have warmed it up and been purged. The memory is the
 * kernel's peak for a whole node, through a compaction, the restart and the waking. Just before the sleeps end, all
 * workers and nodes are killed and start again. Each workflow must then send exactly one message, and not early.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type FullClient } from '../../src/client/client.ts'
import type { AskTarget } from '../../src/platform/net/ask.ts'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import {
  machineMs,
  readWoken,
  SLEEPERS,
  type Sleeper,
  type SleeperWorker,
  startSleeperWorker,
  WOKEN,
} from '../../test/support/clients/sleepers.ts'
import { waitFor } from '../../test/support/wait.ts'
import { atEnd } from '../cleanup.ts'
import type { Cluster } from '../cluster.ts'
import { MILLION, type Say, startClusters } from '../clusters.ts'
import { cpuSeconds } from '../cpu.ts'
import { memoryOf } from '../life.ts'
import { figure, type Row, rowsOf, type Setting, withBase } from '../report.ts'
import { look, peerPortsOf } from '../retention/watch.ts'
import { root } from '../revision.ts'
import { spreadOf } from '../statistics.ts'
import { SLEEPER_WORKS, type SleeperWork, WORKS } from '../works.ts'
import type { Bench, Measured } from './run.ts'

const USUAL_COUNT = 100_000
const WORKERS = 2
/** These warm the processes up, and show how fast jobs are parked. */
const TRIAL_COUNT = 3000
/** Multiples of `--seconds`: how long V8 gets to collect its garbage, and how long the rest is then measured. */
const SETTLE_ROUNDS = 7
const REST_ROUNDS = 5
const PARKING_MARGIN = 1.2
const COMPACTION_MS = 45_000
/** The kill comes this long before the sleeps end. */
const KILL_LEAD_MS = 3000
/** The cluster's time may differ a little from this machine's. */
const EARLY_MS = 1000
const LIMIT_MS = 900_000
const POLL_MS = 250
const GOALS = { events: 0, morePercent: 2, megabytes: (512 * 2 ** 20) / 1e6, startMultiple: 2 }

type Figures = Partial<Record<SleeperWork['figure'], number>>
type Stage = {
  cluster: Cluster
  client: FullClient
  ports: AskTarget[]
  workers: SleeperWorker[]
  roundMs: number
  say: Say
}

export function missesSleeperGoal({ work, value, base }: Row): boolean {
  const misses: Record<SleeperWork['figure'], () => boolean> = {
    events: () => value.median > GOALS.events,
    idle: () => value.median - base!.value.median >= GOALS.morePercent,
    memory: () => value.median > GOALS.megabytes,
    start: () => base!.multiple.median > GOALS.startMultiple,
    park: () => false,
    wake: () => false,
  }
  return misses[(WORKS[work] as SleeperWork).figure]()
}

/** All figures come from one filling, and only this version with its built-in engine is measured. */
export async function measureSleepers(setting: Setting, { options, say }: Bench): Promise<Measured> {
  const count = Math.round(setting.history * MILLION) || USUAL_COUNT
  const { clusters, stop } = await startClusters([{ name: 'this', root, nodes: true }], setting.servers, false, say)
  const cluster = clusters[0]!
  const ports = await peerPortsOf(cluster)
  const client = connect({ broker: cluster.target.brokers!, log: { warn() {} } })
  const stage: Stage = { cluster, client, ports, workers: [], roundMs: options.seconds * 1000, say }
  const measured: Measured = { rows: [], filesAreEqual: true }
  try {
    const { own, base } = await measure(stage, count)
    measured.rows = SLEEPER_WORKS.filter((key) => options.works.includes(key)).map((key) => {
      const work = WORKS[key] as SleeperWork
      const [row] = rowsOf(
        key,
        work,
        { ...setting, history: count / MILLION },
        ['this'],
        [[{ value: own[work.figure]! }]],
      )
      const value = base[work.figure]
      return value === undefined ? row! : withBase(row!, 'no sleepers', [{ value }])
    })
  } finally {
    await Promise.all([client.close(0), ...stage.workers.map(({ kill }) => kill())])
    measured.filesAreEqual = await stop()
  }
  return measured
}

async function measure(stage: Stage, count: number): Promise<{ own: Figures; base: Figures }> {
  const { cluster, client, roundMs, say } = stage
  await client.workflow(SLEEPERS).set()
  await client.call('channel', { channel: WOKEN })
  startWorkers(stage)
  say('sleepers: measuring the cluster without them')
  await park(stage, TRIAL_COUNT, Date.now() + 2 * LIMIT_MS)
  const trial = await park(stage, TRIAL_COUNT, Date.now() + 2 * LIMIT_MS)
  await client.call('queue.purge', { queue: SLEEPERS })
  const usualStart = await timeToStart(stage)
  await sleep(SETTLE_ROUNDS * roundMs)
  const base = { start: usualStart, idle: (await rest(stage)).idle, memory: peakMemory(cluster) }

  // A sleep's end is fixed when it begins, so the rest of the run is planned now. Time left over is used to settle.
  const parkingMs = (count / trial.perSecond) * 1000 * PARKING_MARGIN
  const restAt = Date.now() + parkingMs + COMPACTION_MS + (2 + SETTLE_ROUNDS) * roundMs
  const wakeAt = Math.round(restAt + REST_ROUNDS * roundMs + KILL_LEAD_MS)
  say(`sleepers: parking ${figure(count, 'per second')}, which wake in ${secondsTo(wakeAt)} s`)
  const { numbers, perSecond } = await park(stage, count, wakeAt)
  await compact(stage)
  const start = await timeToStart(stage)
  const { done } = await countsOf(client)
  if (Date.now() > restAt) throw tooSlow()
  say(`sleepers: all are parked and compacted; settling for ${secondsTo(restAt)} s`)
  await sleep(restAt - Date.now())
  const asleep = await rest(stage)
  const peak = peakMemory(cluster)

  say('sleepers: kill -9 of all workers and nodes')
  const killedAt = performance.now()
  for (const pid of Object.values(cluster.pids())) process.kill(pid, 'SIGKILL')
  await Promise.all([cluster.stop(), ...stage.workers.map(({ kill }) => kill())])
  await cluster.start()
  startWorkers(stage)
  await waitFor(async () => (await countsOf(client)).done >= done + count, 'all to finish', LIMIT_MS, POLL_MS)
  const wake = (performance.now() - killedAt) / 1000
  const memory = Math.max(peak, peakMemory(cluster))
  await checkWoken(client, numbers)
  say('sleepers: each has finished once, and none early')
  return { own: { ...asleep, start, memory, wake, park: perSecond }, base }
}

const secondsTo = (time: number): number => Math.round((time - Date.now()) / 1000)

const tooSlow = (): Error => new Error('parking and compacting took much longer than planned; raise --seconds')

const countsOf = async (client: FullClient) =>
  (await client.call('queues', { queue: SLEEPERS }, { deadlineMs: LIMIT_MS })).queues[0]!

const peakMemory = (cluster: Cluster): number =>
  Math.max(...Object.values(cluster.pids()).map((pid) => memoryOf(pid, 'VmHWM')))

function startWorkers(stage: Stage): void {
  stage.workers = Array.from({ length: WORKERS }, () => startSleeperWorker(stage.cluster.target.brokers!))
  for (const { kill } of stage.workers) atEnd(kill)
}

async function park(
  { client }: Stage,
  count: number,
  wakeAt: number,
): Promise<{ numbers: number[]; perSecond: number }> {
  const { parked = 0 } = await countsOf(client)
  const begun = performance.now()
  const added = await client.queue<Sleeper>(SLEEPERS).addMany(Array(count).fill({ payload: { wakeAt } }))
  while ((await countsOf(client)).parked !== parked + count) {
    if (Date.now() > wakeAt) throw tooSlow()
    await sleep(POLL_MS)
  }
  return { numbers: added.map(({ n }) => n), perSecond: (count * 1000) / (performance.now() - begun) }
}

/** From `add` to the handler, in the sleepers' queue and workers. @returns the median after a warm-up, ms */
async function timeToStart({ client, roundMs }: Stage): Promise<number> {
  const queue = client.queue<Sleeper, number>(SLEEPERS)
  const warmAt = machineMs() + roundMs
  const times: number[] = []
  while (times.length === 0 || machineMs() < warmAt + roundMs) {
    const addedAt = machineMs()
    const begunAt = await (await queue.add(null)).result()
    if (addedAt >= warmAt) times.push(begunAt - addedAt)
  }
  return spreadOf(times).median
}

/** Erases one plain job of the queue, which makes every server compact its files and store its state. */
async function compact({ cluster, client, ports }: Stage): Promise<void> {
  const job = await client.queue<Sleeper>(SLEEPERS).add(null)
  await job.result()
  const before = await look(cluster, ports)
  await askStorage(ports[0]!, 'erase', { kind: 'message', message: job.n })
  const isOver = async (): Promise<boolean> => {
    const { cut, isCutting } = await look(cluster, ports)
    return cut > before.cut && !isCutting
  }
  await waitFor(isOver, 'a compaction', LIMIT_MS, POLL_MS)
}

/** The events, and the share of a core that all nodes and workers use, while nobody adds a job. */
async function rest({ cluster, ports, workers, roundMs }: Stage): Promise<{ events: number; idle: number }> {
  const pids = { ...cluster.pids(), ...Object.fromEntries(workers.map(({ pid }) => [pid, pid])) }
  const usedMs = (): number => Object.values(cpuSeconds(pids)).reduce((sum, seconds) => sum + seconds * 1000, 0)
  const { position } = await look(cluster, ports)
  const before = usedMs()
  await sleep(REST_ROUNDS * roundMs)
  const idle = ((usedMs() - before) / (REST_ROUNDS * roundMs)) * 100
  return { idle, events: (await look(cluster, ports)).position - position }
}

async function checkWoken(client: FullClient, numbers: readonly number[]): Promise<void> {
  const woken = await readWoken(client)
  const finished = new Set(woken.map(({ n }) => n))
  const lost = numbers.filter((n) => !finished.has(n)).length
  const surplus = woken.length - (numbers.length - lost)
  const early = woken.filter(({ lateMs }) => lateMs < -EARLY_MS).length
  if (lost + surplus + early > 0)
    throw new Error(`${lost} sleepers sent no message, ${surplus} messages are too many, and ${early} came early`)
}
