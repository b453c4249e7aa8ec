/**
 * Measures the works that use queues. Each gets new clusters, because a queue anywhere in a cluster makes its servers
 * read every publication, which would slow down the other works.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { throughListener, withListeners } from '../amqp/listener.ts'
import { fill, MILLION, type Say, startClusters, type Version } from '../clusters.ts'
import type { Options } from '../options.ts'
import { describeSample, nameWithPrefetch, type Row, rowsOf, type Setting, withBase } from '../report.ts'
import { measureWork, type Turn, unitOf } from '../rounds.ts'
import type { System } from '../system.ts'
import { BACKLOG_WORKS, type BacklogWork, type LifeWork, type LoadWork, WORKS } from '../works.ts'
import { backlogOf, measureBacklog } from './backlog.ts'

/** @param versions those that have queues; the first is this one */
export type Bench = { versions: readonly Version[]; peers: readonly System[]; options: Options; say: Say }
export type Measured = { rows: Row[]; filesAreEqual: boolean }

export const hasQueues = ({ root }: Version): boolean => existsSync(join(root, 'src/services/queues'))

/** The work's base runs in the same turns, on an equally new cluster that has no queue. */
export async function measureQueueLoad(key: string, setting: Setting, bench: Bench): Promise<Measured> {
  const { peers, options, say } = bench
  const work = WORKS[key] as LoadWork | LifeWork
  // An older version may have queues, but no schedules.
  const able = 'measure' in work ? bench.versions.slice(0, 1) : bench.versions
  const isAmqp = 'amqp' in work
  const versions = isAmqp ? withListeners(able) : able
  const own = await startClusters(versions, setting.servers, options.engines && !isAmqp, say)
  const bases = work.base === undefined ? [] : [{ ...versions[0]!, name: work.base }]
  const plain = await startClusters(bases, setting.servers, false, say)
  const measured: Measured = { rows: [], filesAreEqual: true }
  try {
    for (const cluster of [...own.clusters, ...plain.clusters])
      await fill(cluster, Math.round(setting.history * MILLION), say)
    const clusters = isAmqp ? await Promise.all(own.clusters.map(throughListener)) : own.clusters
    const ablePeers = peers.filter(({ works }) => works?.includes(key))
    const compared: Turn[] = [
      ...[...clusters, ...ablePeers].map((system) => ({ system, work })),
      ...ablePeers.flatMap((peer) => withLargerPrefetch(peer, work)),
    ]
    const turns = [...plain.clusters.map((system) => ({ system, work: WORKS[work.base!]! })), ...compared]
    const samples = await measureWork(turns, setting.bytes, options, ({ name }, round, sample) =>
      say(`${key}, ${name}, round ${round} of ${options.rounds}: ${describeSample(sample, unitOf(work))}`),
    )
    const names = compared.map(({ system }) => system.name)
    const [first, ...others] = rowsOf(key, work, setting, names, samples.slice(bases.length))
    measured.rows = [work.base === undefined ? first! : withBase(first!, work.base, samples[0]!), ...others]
  } finally {
    measured.filesAreEqual = (await Promise.all([own.stop(), plain.stop()])).every(Boolean)
  }
  return measured
}

/** Beside a worker that takes ahead, a peer gets a second turn, in which it may hold as many jobs. */
function withLargerPrefetch(peer: System, work: LoadWork | LifeWork): Turn[] {
  if (!('stock' in work)) return []
  const { stock } = work
  const system = { ...peer, name: nameWithPrefetch(peer.name, stock) }
  return [{ system, work: { ...work, concurrency: stock, inFlight: 2 * stock } }]
}

/** All figures of the backlog come from one filling, and only this version with its built-in engine is measured. */
export async function measureBacklogWorks(setting: Setting, { versions, options, say }: Bench): Promise<Measured> {
  const jobs = backlogOf(setting.history)
  const { clusters, stop } = await startClusters(versions.slice(0, 1), setting.servers, false, say)
  const measured: Measured = { rows: [], filesAreEqual: true }
  try {
    const keys = BACKLOG_WORKS.filter((key) => options.works.includes(key))
    const wanted = keys.map((key) => (WORKS[key] as BacklogWork).figure)
    const figures = await measureBacklog(clusters[0]!, jobs, setting.bytes, wanted, options, say)
    measured.rows = keys.map((key) => {
      const work = WORKS[key] as BacklogWork
      const [own, base] = figures[work.figure]!.map((values) => values.map((value) => ({ value })))
      const [row] = rowsOf(key, work, { ...setting, history: jobs / MILLION }, [clusters[0]!.name], [own!])
      return withBase(row!, work.base, base!)
    })
  } finally {
    measured.filesAreEqual = await stop()
  }
  return measured
}
