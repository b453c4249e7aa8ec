/**
 * Measures a cluster that forgets. All figures come from one stretch of load, which writes ten times a channel's limit.
 * Starts and rebases take turns with a second cluster that has the same rule, and got only the first tenth.
 */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import type { Cluster } from '../cluster.ts'
import { CHANNEL, fill, MILLION, type Say, startClusters } from '../clusters.ts'
import { catchUp, startUp } from '../life.ts'
import type { Bench, Measured } from '../queues/run.ts'
import { figure, type Row, rowsOf, type Setting, withBase } from '../report.ts'
import { until } from '../until.ts'
import { RETENTION_WORKS, type RetentionWork, WORKS } from '../works.ts'
import { byMultiple, type Look, ratesOf } from './summary.ts'
import { look, peerPortsOf } from './watch.ts'

type Figure = { own: number[]; base: number[] } & Pick<Row, 'multiples' | 'note'>
type Figures = Partial<Record<RetentionWork['figure'], Figure>>

const MULTIPLES = 10
const LOOK_MS = 200

/** Only this version with its built-in engine is measured. */
export async function measureRetention(setting: Setting, { versions, options, say }: Bench): Promise<Measured> {
  const history = Math.max(1, setting.history)
  const events = Math.round((history * MILLION) / MULTIPLES)
  const { clusters, stop } = await startClusters(versions.slice(0, 1), setting.servers, false, say)
  const cluster = clusters[0]!
  const measured: Measured = { rows: [], filesAreEqual: true }
  try {
    const { looks, limit } = await writeMultiples(cluster, events, setting.bytes, say)
    const figures = figuresOf(looks, events, limit)
    const small = await startClusters(versions.slice(0, 1), setting.servers, false, say)
    try {
      await fill(small.clusters[0]!, events, say, setting.bytes)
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

/** Publishes as fast as the cluster can. The size of the first multiple becomes the limit, in bytes. */
async function writeMultiples(cluster: Cluster, events: number, bytes: number, say: Say) {
  const ports = await peerPortsOf(cluster)
  const looks: Look[] = [await look(cluster, ports)]
  const write = async (multiples: number): Promise<void> => {
    let isWritten = false
    const writing = fill(cluster, multiples * events, say, bytes).finally(() => {
      isWritten = true
    })
    const watch = async (): Promise<void> => {
      for (let isLast = false; !isLast; ) {
        isLast = isWritten
        await sleep(LOOK_MS)
        const [last, next] = [looks.at(-1)!, await look(cluster, ports)]
        looks.push(next)
        const multiple = Math.floor(next.position / events)
        if (multiple === Math.floor(last.position / events)) continue
        const [disk, memory] = [next.disk, next.memory].map((value) => figure(value, 'MB'))
        say(`retention, multiple ${multiple}: ${disk} MB on disk, ${memory} MB of memory, cut ${next.cut}`)
      }
    }
    await Promise.all([writing, watch()])
  }
  await write(1)
  const limit = statSync(join(cluster.dataDir, cluster.servers[0]!, 'publications.jsonl')).size
  await keep(cluster, limit)
  await write(MULTIPLES - 1)
  return { looks, limit }
}

async function keep(cluster: Cluster, bytes: number): Promise<void> {
  await askStorage((await peerPortsOf(cluster))[0]!, 'keep', { channel: CHANNEL, ms: 0, bytes })
}

function figuresOf(looks: readonly Look[], events: number, limit: number): Figures {
  const sizeOf = (kind: 'disk' | 'memory'): Figure => {
    const multiples = byMultiple(looks, kind, events, MULTIPLES)
    const peakOf = (from: number, to: number) => [Math.max(...multiples.slice(from - 1, to).map(({ peak }) => peak))]
    return { own: peakOf(7, 10), base: peakOf(3, 6), multiples }
  }
  // In the first multiple there is no rule yet, and V8 is still compiling. After the last one there is no load.
  const isSteady = ({ position }: Look): boolean => position > 1.05 * events && position < MULTIPLES * events
  const { during, between } = ratesOf(looks.filter(isSteady))
  const [cutting, calm] = [during, between].map(({ seconds }) => figure(seconds, 's'))
  const note = `The load ran for ${cutting} s during ${looks.at(-1)!.cut} cuts, and for ${calm} s between them.`
  const hasBoth = during.seconds > 0 && between.seconds > 0
  return {
    disk: { ...sizeOf('disk'), note: `The limit is ${figure(limit / 1e6, 'MB')} MB.` },
    memory: sizeOf('memory'),
    ...(hasBoth && { publish: { own: [during.perSecond], base: [between.perSecond], note } }),
  }
}

/** Only the cluster that is measured runs, because servers check their files for a while after a start. */
async function measureLife(clusters: readonly [Cluster, Cluster], rounds: number, say: Say): Promise<Figures> {
  const note = `Starts and new servers are medians of ${rounds} ${rounds === 1 ? 'round' : 'rounds'}.`
  const [start, rebase]: [Figure, Figure] = [
    { own: [], base: [], note },
    { own: [], base: [] },
  ]
  const pause = async (cluster: Cluster): Promise<void> => {
    const ports = await peerPortsOf(cluster)
    await until(async () => !(await look(cluster, ports)).isCutting, 'a cut did not end')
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
