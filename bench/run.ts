/** Runs the benchmark: every work in every setting, on all systems. */
import { ENGINES, type TestLog } from '../test/support/engines.ts'
import { atEnd, isEnding } from './cleanup.ts'
import { type Cluster, createCluster } from './cluster.ts'
import { startLoader } from './loader.ts'
import type { Options } from './options.ts'
import { startPeers } from './peers/peers.ts'
import { describeSample, figure, type Row, rowsOf, type Setting } from './report.ts'
import { buildRevision, root } from './revision.ts'
import { measureWork, unitOf } from './rounds.ts'
import type { System } from './system.ts'
import { ownBytesOf, WORKS } from './works.ts'

const LOG_NODES = 3
const MILLION = 1_000_000
/** The time limit for publishing a million events: even the slowest machine worth measuring manages a thousand per second. */
const FILL_SECONDS_PER_MILLION = 1000

export type Listener = {
  /** Takes messages about progress. */
  say(text: string): void
  /** Takes the rows of each work as soon as it is measured. */
  found(rows: Row[]): void
}

export type Outcome = {
  /** Whether all servers of each cluster had equal files at the end. */
  filesAreEqual: boolean
  /** The works that could not be measured, and why. */
  failed: string[]
  /** The version of each peer, by its name. */
  versions: Record<string, string>
}

export async function run(options: Options, { say, found }: Listener): Promise<Outcome> {
  const versions = [{ name: 'this', root }]
  if (options.against !== null) versions.push(buildRevision(options.against))
  const peers = options.peers ? await startPeers(options.works, say) : []
  const outcome: Outcome = {
    filesAreEqual: true,
    failed: [],
    versions: Object.fromEntries(peers.map(({ name, version }) => [name, version])),
  }
  const measureAll = async (setting: Setting, clusters: readonly Cluster[]): Promise<void> => {
    for (const key of options.works) {
      // A work with its own length is measured only once.
      if (ownBytesOf(key) !== undefined && setting.bytes !== options.bytes[0]) continue
      const bytes = ownBytesOf(key) ?? setting.bytes
      try {
        const rows = await measureOne(key, { ...setting, bytes }, [...clusters, ...peers], options, say)
        if (rows.length > 0) found(rows)
      } catch (error) {
        if (isEnding()) throw error
        outcome.failed.push(`${key}: ${error instanceof Error ? error.message : error}`)
        say(`could not be measured: ${outcome.failed.at(-1)}`)
      }
    }
  }
  for (const servers of options.servers) {
    const clusters: Cluster[] = []
    for (const { name, root } of versions) clusters.push(await createCluster(name, root, servers))
    const logs = options.engines ? await startLogs(say) : []
    for (const [name, log] of logs) clusters.push(await createCluster(name, root, servers, log))
    for (const cluster of clusters) await cluster.start()
    let kept = 0
    for (const history of options.history) {
      for (const cluster of clusters) await fill(cluster, (history - kept) * MILLION, say)
      kept = history
      for (const bytes of options.bytes) await measureAll({ servers, history, bytes }, clusters)
    }
    for (const cluster of clusters) {
      outcome.filesAreEqual &&= await cluster.filesAreEqual()
      await cluster.stop()
    }
    for (const [, log] of logs) await log.stop()
  }
  return outcome
}

/** Starts an empty log of each kind that is installed. */
async function startLogs(say: Listener['say']): Promise<[name: string, log: TestLog][]> {
  const logs: [string, TestLog][] = []
  for (const { name, isMissing, startLog } of ENGINES.filter(({ name }) => name !== 'built-in')) {
    const reason = isMissing()
    say(reason ? `the engine ${name} is left out: ${reason}` : `starting ${LOG_NODES} nodes of ${name}`)
    if (reason) continue
    const log = await startLog(LOG_NODES)
    atEnd(log.stop)
    logs.push([name, log])
  }
  return logs
}

/** @returns one row for each system that supports the work; none if there are too few servers */
async function measureOne(
  key: string,
  setting: Setting,
  all: readonly System[],
  options: Options,
  say: Listener['say'],
): Promise<Row[]> {
  const work = WORKS[key]!
  if ('leastServers' in work && setting.servers < work.leastServers!) return []
  const unit = unitOf(work)
  const systems = all.filter(({ works }) => works?.includes(key) ?? true)
  const samples = await measureWork(work, systems, setting.bytes, options, ({ name }, round, sample) =>
    say(`${key}, ${name}, round ${round} of ${options.rounds}: ${describeSample(sample, unit)}`),
  )
  const names = systems.map(({ name }) => name)
  return rowsOf(key, work, setting, names, samples)
}

/** Publishes this many events, as the history that exists before a measurement. */
async function fill(cluster: Cluster, events: number, say: Listener['say']): Promise<void> {
  if (events <= 0) return
  say(`${cluster.name}: publishing ${figure(events, 'per second')} events as history`)
  const loader = await startLoader(cluster, 100)
  const seconds = (events / MILLION) * FILL_SECONDS_PER_MILLION
  const load = await loader.load({ operation: 'publish', inFlight: 5000, connections: 1, seconds, calls: events })
  await loader.stop()
  if (load.calls < events) throw new Error(`only ${load.calls} of ${events} events were published: ${load.error}`)
  say(`${cluster.name}: the history took ${figure(load.seconds, 's')} s`)
}
