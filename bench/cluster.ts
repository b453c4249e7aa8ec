/** Runs a cluster of one version for the benchmark, as `npm start` does, with its own ports and data directory. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { PORTS } from '../src/protocol/ports.ts'
import { compareServers } from '../src/store/files/compare.ts'
import { serversIn } from '../src/store/files/server-folders.ts'
import { isThere, type Cluster as Launched, type LogRecord, startCluster } from '../test/support/cluster/cluster.ts'
import type { TestLog } from '../test/support/cluster/engines.ts'
import { freeOffset } from '../test/support/cluster/ports.ts'
import { atEnd } from './cleanup.ts'
import type { CompassoTarget } from './drivers/compasso.ts'
import type { System } from './system.ts'
import { until } from './until.ts'

export type Cluster = System & {
  target: CompassoTarget
  dataDir: string
  /** server-1 … */
  servers: readonly string[]
  /** Resolves when the cluster is ready. */
  start(): Promise<void>
  stop(): Promise<void>
  /** Whether the server is a member and takes requests. */
  isReady(server: string): Promise<boolean>
  healthUrl(server: string): string
  /** That of the active listener. Only for a version with `amqp`. */
  amqpUrl(): Promise<string>
  /** Resolves when `ref` answers and all servers are members. */
  becomesWhole(): Promise<void>
  /** The highest number of a view in the log so far. */
  newestView(): number
  /** Whether the files of all servers are equal; waits up to 10 seconds for the last lines. */
  filesAreEqual(): Promise<boolean>
}

const OTHERS = ['ref', 'broker', 'proxy', 'console']
/** The cluster counts as whole until `ref` has noticed a kill, ms. */
const NOTICE_MS = 500

/**
 * `root` is a compiled checkout. With `key`, the cluster has ACCESS=keys, and the load uses such a key. With `amqp`, it
 * has a listener. With `nodes`, it runs as nodes (nodes.ts).
 */
export type Version = { name: string; root: string; key?: 'limited' | 'full'; amqp?: true; nodes?: true }

/** @param log the log that the servers follow. Its nodes count as processes of the cluster. */
export async function createCluster(version: Version, servers: number, log?: TestLog): Promise<Cluster> {
  const { name, root, key, amqp } = version
  const listener = amqp && { AMQP_PORT: '5672' }
  const dataDir = mkdtempSync(join(tmpdir(), 'compasso-bench-'))
  atEnd(() => rmSync(dataDir, { recursive: true, force: true }))
  const portOffset = await freeOffset({ REPLICAS: String(servers), BOTS: '0', ...listener })
  const at = (port: number): string => `tcp://127.0.0.1:${port + portOffset}`
  const names = Array.from({ length: servers }, (_, i) => `server-${i + 1}`)
  const nodes = Object.fromEntries(log?.nodes.map((node, index) => [`${name}-${index + 1}`, node.pid()]) ?? [])
  const env = { LOG_LEVEL: 'info', LOG_URL: log?.url ?? '', ...(key && { ACCESS: 'keys' }), ...listener }
  /** Null while the cluster is stopped. */
  let launched: Launched | null = null
  const stop = async (): Promise<void> => {
    await launched?.stop({ keepData: true })
    launched = null
  }
  atEnd(stop)
  const pids = (): Record<string, number> => {
    if (launched === null) return {}
    const children = [...OTHERS, ...(amqp ? ['listener'] : []), ...names].map(
      (child) => [child, launched!.pid(child)!] as const,
    )
    const running = Object.fromEntries(children.filter(([, pid]) => isThere(pid)))
    return { ...running, ...nodes, launcher: launched.launcherPid }
  }
  const isReady = (child: string): Promise<boolean> => launched!.isReady(child)
  const becomesWhole = (): Promise<void> =>
    until(
      async () => (await Promise.all(['ref', ...names].map(isReady))).every(Boolean),
      'the cluster did not become whole',
    )
  let newestView = 0
  /** Processes that must stay down. The launcher replaces a killed one, so its successor is paused as it starts. */
  let keptDown: readonly string[] = []
  const readRecord = ({ view, msg, child, child_pid: pid }: LogRecord): void => {
    if (typeof view === 'number') newestView = Math.max(newestView, view)
    if (msg === 'started' && keptDown.includes(String(child))) process.kill(Number(pid), 'SIGSTOP')
  }
  return {
    name,
    driver: join(import.meta.dirname, 'drivers/compasso.js'),
    target: {
      root,
      broker: at(PORTS.brokerFront),
      proxy: at(PORTS.proxyOut),
      proxyIn: at(PORTS.proxyIn),
      keysDir: join(dataDir, 'keys'),
      key,
    },
    dataDir,
    servers: names,
    pids,
    async start() {
      launched = await startCluster({ root, servers, dataDir, portOffset, env, ownKey: true })
      const isUp = new Promise<void>((resolve) => launched!.onRecord(({ msg }) => msg === 'cluster ready' && resolve()))
      launched.onRecord(readRecord)
      // `ready` polls, which would lengthen a measured start.
      await Promise.race([isUp, launched.ready])
    },
    stop,
    isReady,
    healthUrl: (server) => launched!.healthUrl(server),
    amqpUrl: async () => `amqp://guest:guest@127.0.0.1:${launched!.config.amqpPort}`,
    becomesWhole,
    newestView: () => newestView,
    async expose({ withRef }, server) {
      await becomesWhole()
      const struck = [...(withRef ? ['ref'] : []), names[server % servers]!]
      const running = (): number[] =>
        Object.entries(pids()).flatMap(([name, pid]) => (struck.includes(name) ? pid : []))
      keptDown = struck
      const repair = async (): Promise<void> => {
        keptDown = []
        // A paused server that woke up would make the others more patient, and the next round slower.
        for (const pid of running()) process.kill(pid, 'SIGKILL')
        await sleep(NOTICE_MS)
        await becomesWhole()
      }
      return { pids: running(), repair }
    },
    filesAreEqual: () => areFilesEqual(dataDir),
  }
}

export async function areFilesEqual(dataDir: string): Promise<boolean> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const report = await compareServers(dataDir, await serversIn(dataDir))
    if (report.every((file) => file.servers.every((server) => server.sha256 === file.servers[0]?.sha256))) return true
    await sleep(100)
  }
  return false
}
