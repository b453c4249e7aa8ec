/**
 * Measures a cluster with a retention policy. A steady load writes ten times a channel's limit, while the largest
 * server's directory and memory are sampled. "Late in the run" is the peak while multiples 7 to 10 of the limit are
 * written, and "earlier" the peak in multiples 3 to 6.
 *
 * The other events are then written at full speed: first without the policy, and then while it is back and a long
 * compaction is built. A compaction counts from its event until the last server has switched to it, and all servers
 * build it on the cores that carry the load. Starts and snapshot installations take turns with a second cluster that
 * has the same policy, and got only a tenth of the events.
 */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import { PACES } from '../../src/store/compaction/timing.ts'
import type { Cluster } from '../cluster.ts'
import { CHANNEL, fill, MILLION, type Say, startClusters } from '../clusters.ts'
import { catchUp, startUp } from '../life.ts'
import type { Bench, Measured } from '../queues/run.ts'
import { figure, type Row, rowsOf, type Setting, withBase } from '../report.ts'
import { RETENTION_WORKS, type RetentionWork, WORKS } from '../works.ts'
import { byMultiple, type Look, ratesOf } from './summary.ts'
import { look, peerPortsOf } from './watch.ts'

type Figure = { own: number[]; base: number[] } & Pick<Row, 'multiples' | 'note'>
type Figures = Partial<Record<RetentionWork['figure'], Figure>>

const MULTIPLES = 10
const LOOK_MS = 200
/** The shares of all events that fit into the limit, and that are written during the long cut. */
const LIMIT_SHARE = 1 / 50
const CUTTING_SHARE = 1 / 10
/** The steady load, as a share of the rate at which the first multiple was written. */
const STEADY_SHARE = 1 / 2
const CUT_LIMIT_MS = 300_000

/** Only this version with its built-in engine is measured. */
export async function measureRetention(setting: Setting, { versions, options, say }: Bench): Promise<Measured> {
  const history = Math.max(1, setting.history)
  const events = Math.round(history * MILLION)
  const { clusters, stop } = await startClusters(versions.slice(0, 1), setting.servers, false, say)
  const cluster = clusters[0]!
  const measured: Measured = { rows: [], filesAreEqual: true }
  try {
    const { figures, limit } = await measureLoad(cluster, events, setting.bytes, say)
    const small = await startClusters(versions.slice(0, 1), setting.servers, false, say)
    try {
      await fill(small.clusters[0]!, Math.round(events / 10), say, setting.bytes)
      await keep(small.clusters[0]!, limit)
      Object.assign(figures, await measureLife([cluster, small.clusters[0]!], options.rounds, say))
    } finally {
      measured.filesAreEqual = await small.stop()
    }
    measured.rows = RETENTION_WORKS.filter((key) => options.works.includes(key)).flatMap((key) => {
      const work = WORKS[key] as RetentionWork
      if (figures[work.figure] === undefined) return []
      const { own, base, ...more } = figures[work.figure]!
      const samplesOf = (values: number[]) => values.map((value) => ({ value }))
      const [row] = rowsOf(key, work, { ...setting, history }, [cluster.name], [samplesOf(own)])
      return { ...withBase(row!, work.base, samplesOf(base)), ...more }
    })
  } finally {
    measured.filesAreEqual = (await stop()) && measured.filesAreEqual
  }
  return measured
}

/** The size of the first multiple becomes the limit, in bytes. */
async function measureLoad(cluster: Cluster, events: number, bytes: number, say: Say) {
  const ports = await peerPortsOf(cluster)
  /** @returns the looks while the load runs */
  const write = async (count: number, perSecond?: number): Promise<Look[]> => {
    const looks = [await look(cluster, ports)]
    let isWritten = false
    const writing = fill(cluster, count, say, bytes, perSecond).finally(() => {
      isWritten = true
    })
    const watch = async (): Promise<void> => {
      for (await sleep(LOOK_MS); !isWritten; await sleep(LOOK_MS)) looks.push(await look(cluster, ports))
    }
    await Promise.all([writing, watch()])
    return looks
  }
  const [multiple, cutting] = [Math.round(events * LIMIT_SHARE), Math.round(events * CUTTING_SHARE)]
  const begun = performance.now()
  const first = await write(multiple)
  const perSecond = (STEADY_SHARE * multiple * 1000) / (performance.now() - begun)
  const limit = statSync(join(cluster.dataDir, cluster.servers[0]!, 'publications.jsonl')).size
  await keep(cluster, limit)
  const steady = [...first, ...(await write((MULTIPLES - 1) * multiple, perSecond))]
  await keep(cluster, 0)
  await endOfCuts(cluster)
  const calm = await write(events - MULTIPLES * multiple - cutting)
  await keep(cluster, limit)
  const busy = await write(cutting)
  const sizes = sizesOf(steady, multiple, limit, perSecond)
  return { figures: { ...sizes, ...ratesAround(calm.slice(-busy.length), busy) } as Figures, limit }
}

async function keep(cluster: Cluster, bytes: number): Promise<void> {
  await askStorage((await peerPortsOf(cluster))[0]!, 'keep', { channel: CHANNEL, ms: 0, bytes })
}

/** A cut may follow another after a second, so the cluster must be without one for longer. */
async function endOfCuts(cluster: Cluster): Promise<void> {
  const ports = await peerPortsOf(cluster)
  let cutAt = performance.now()
  const isCalm = async (): Promise<boolean> => {
    await sleep(LOOK_MS)
    if ((await look(cluster, ports)).isCutting) cutAt = performance.now()
    return performance.now() - cutAt > 2 * PACES.pause
  }
  for (const limit = cutAt + CUT_LIMIT_MS; !(await isCalm());)
    if (performance.now() > limit) throw new Error('a cut did not end')
}

function sizesOf(looks: readonly Look[], events: number, limit: number, perSecond: number): Figures {
  const sizeOf = (kind: 'disk' | 'memory'): Figure => {
    const multiples = byMultiple(looks, kind, events, MULTIPLES)
    const peakOf = (from: number, to: number) => [Math.max(...multiples.slice(from - 1, to).map(({ peak }) => peak))]
    return { own: peakOf(7, 10), base: peakOf(3, 6), multiples }
  }
  const load = `${figure(perSecond, 'per second')} messages per second caused ${looks.at(-1)!.cut} compactions`
  return {
    disk: { ...sizeOf('disk'), note: `The limit is ${figure(limit / 1e6, 'MB')} MB, and ${load}.` },
    memory: sizeOf('memory'),
  }
}

function ratesAround(calm: readonly Look[], busy: readonly Look[]): Figures {
  const [{ between }, { during }] = [ratesOf(calm), ratesOf(busy)]
  const [cutting, before] = [during, between].map(({ seconds }) => figure(seconds, 's'))
  const note = `At full speed, ${cutting} s during a compaction are compared with the ${before} s before it.`
  const hasBoth = during.seconds > 0 && between.seconds > 0
  return hasBoth ? { publish: { own: [during.perSecond], base: [between.perSecond], note } } : {}
}

/** Only the cluster that is measured runs, because servers check their files for a while after a start. */
async function measureLife(clusters: readonly [Cluster, Cluster], rounds: number, say: Say): Promise<Figures> {
  const note = `Starts and new servers are medians of ${rounds} ${rounds === 1 ? 'round' : 'rounds'}.`
  const [start, rebase]: [Figure, Figure] = [
    { own: [], base: [], note },
    { own: [], base: [] },
  ]
  const pause = async (cluster: Cluster): Promise<void> => {
    await endOfCuts(cluster)
    await cluster.stop()
  }
  for (const cluster of clusters) await pause(cluster)
  const canRebase = clusters[0].servers.length >= 3
  for (let round = 1; round <= rounds; round++) {
    for (const index of round % 2 === 1 ? [0, 1] : [1, 0]) {
      const [cluster, side] = [clusters[index]!, index === 0 ? 'own' : 'base'] as const
      start[side].push(await startUp(cluster))
      if (canRebase) rebase[side].push(await catchUp(cluster, round))
      await pause(cluster)
      const times = [start, rebase].flatMap((one) => one[side].slice(-1)).map((seconds) => figure(seconds, 's'))
      say(`retention, ${index === 0 ? 'all' : 'a tenth of the'} events, round ${round}: ${times.join(' s, ')} s`)
    }
  }
  return canRebase ? { start, rebase } : { start }
}
