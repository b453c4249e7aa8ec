/**
 * Sends ten times as much through the listener as a queue's channel keeps, and watches memory and disk. As in
 * retention/run.ts, the peak late in the run is compared with the peak earlier in the run.
 */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { LISTENER_POLICY } from '../../src/protocol/storage.ts'
import type { Cluster } from '../cluster.ts'
import { type Say, startClusters } from '../clusters.ts'
import { memoryOf } from '../life.ts'
import { startLoader } from '../loader.ts'
import type { Bench, Measured } from '../queues/run.ts'
import { figure, rowsOf, type Setting, withBase } from '../report.ts'
import { look, peerPortsOf } from '../retention/watch.ts'
import { STEADY_WORKS, type SteadyWork, WORKS } from '../works.ts'
import { throughListener, withListeners } from './listener.ts'

const MULTIPLES = 10
const LOOK_MS = 200
/** The first messages show how many fit into the limit. */
const FIRST = 1000
const MULTIPLE_LIMIT_SECONDS = 600

type Sizes = Record<SteadyWork['figure'], number>

/** Only this version with its built-in engine is measured. */
export async function measureSteady(setting: Setting, { versions, options, say }: Bench): Promise<Measured> {
  const { clusters, stop } = await startClusters(withListeners(versions.slice(0, 1)), setting.servers, false, say)
  const measured: Measured = { rows: [], filesAreEqual: true }
  try {
    const { looks, note } = await watchLoad(clusters[0]!, setting.bytes, say)
    measured.rows = STEADY_WORKS.filter((key) => options.works.includes(key)).map((key, index) => {
      const work = WORKS[key] as SteadyWork
      const multiples = looks
        .map((some) => some.map((sizes) => sizes[work.figure]))
        .map((values) => ({ after: values.at(-1)!, peak: Math.max(...values) }))
      const peakOf = (from: number, to: number): { value: number }[] => [
        { value: Math.max(...multiples.slice(from - 1, to).map(({ peak }) => peak)) },
      ]
      const [row] = rowsOf(key, work, setting, [clusters[0]!.name], [peakOf(7, 10)])
      return { ...withBase(row!, work.base, peakOf(3, 6)), multiples, ...(index === 0 && { note }) }
    })
  } finally {
    measured.filesAreEqual = await stop()
  }
  return measured
}

/** @returns the looks during each multiple */
async function watchLoad(cluster: Cluster, bytes: number, say: Say): Promise<{ looks: Sizes[][]; note: string }> {
  const ports = await peerPortsOf(cluster)
  const loader = await startLoader(await throughListener(cluster), bytes)
  /** @returns how long it took, s */
  const send = async (calls: number): Promise<number> => {
    const job = { operation: 'job', inFlight: 1000, connections: 1, seconds: MULTIPLE_LIMIT_SECONDS, calls } as const
    const load = await loader.load(job)
    if (load.calls < calls) throw new Error(`only ${load.calls} of ${calls} messages have passed: ${load.error}`)
    return load.seconds
  }
  try {
    await send(FIRST)
    const { size } = statSync(join(cluster.dataDir, cluster.servers[0]!, 'publications.jsonl'))
    const messages = Math.round((LISTENER_POLICY.keep_bytes / size) * FIRST)
    const looks: Sizes[][] = []
    let seconds = 0
    while (looks.length < MULTIPLES) {
      const some: Sizes[] = []
      const sent = send(messages)
      do some.push({ ...(await look(cluster, ports)), listener: memoryOf(cluster.pids().listener!) })
      while ((await Promise.race([sent, sleep(LOOK_MS, null)])) === null)
      seconds += await sent
      say(`amqp-steady, multiple ${looks.push(some)} of ${MULTIPLES}: ${figure(some.at(-1)!.disk, 'MB')} MB on disk`)
    }
    const [each, rate] = [messages, (MULTIPLES * messages) / seconds].map((count) => figure(count, 'per second'))
    return { looks, note: `A multiple has ${each} messages, and ${rate} passed per second.` }
  } finally {
    await loader.stop()
  }
}
