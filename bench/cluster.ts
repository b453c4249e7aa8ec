/** Runs a cluster of one version for the benchmark, as `npm start` does, with its own ports and data directory. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { PORTS } from '../src/protocol/ports.ts'
import { compareServers, serversIn } from '../src/store/files/compare.ts'
import type { TestLog } from '../test/support/engines.ts'
import { freeOffset } from '../test/support/ports.ts'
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
  /** Resolves when `ref` answers and all servers are members. */
  becomesWhole(): Promise<void>
  /** The highest number of a view in the log so far. */
  newestView(): number
  /** Whether the files of all servers are equal; waits up to 10 seconds for the last lines. */
  filesAreEqual(): Promise<boolean>
}

/** The offsets of the health ports of ref and of server-1 from PORTS.health. */
const REF = 0
const FIRST_SERVER = 11
/** The cluster counts as whole until `ref` has noticed a kill, ms. */
const NOTICE_MS = 500

/**
 * @param root a compiled checkout of the version
 * @param log the log that the servers follow. Its nodes count as processes of the cluster.
 */
export async function createCluster(name: string, root: string, servers: number, log?: TestLog): Promise<Cluster> {
  const dataDir = mkdtempSync(join(tmpdir(), 'compasso-bench-'))
  atEnd(() => rmSync(dataDir, { recursive: true, force: true }))
  const own = { REPLICAS: String(servers), BOTS: '0', DATA_DIR: dataDir, LOG_FORMAT: 'json', LOG_LEVEL: 'info' }
  const offset = await freeOffset(own)
  const at = (port: number): string => `tcp://127.0.0.1:${port + offset}`
  const names = Array.from({ length: servers }, (_, i) => `server-${i + 1}`)
  const nodes = Object.fromEntries(log?.nodes.map((node, index) => [`${name}-${index + 1}`, node.pid()]) ?? [])
  let launcher: ChildProcess | null = null
  const stop = async (): Promise<void> => {
    if (launcher === null || launcher.exitCode !== null || launcher.signalCode !== null) return
    launcher.kill('SIGTERM')
    await once(launcher, 'exit')
  }
  atEnd(stop)
  const pids = (): Record<string, number> =>
    launcher === null ? {} : { ...childrenOf(launcher.pid!), ...nodes, launcher: launcher.pid! }
  const healthAt = (index: number): string => `http://127.0.0.1:${PORTS.health + index + offset}/healthz`
  const isHealthy = (index: number): Promise<boolean> =>
    fetch(healthAt(index)).then(
      ({ ok }) => ok,
      () => false,
    )
  const isReady = (server: string): Promise<boolean> => isHealthy(FIRST_SERVER + names.indexOf(server))
  const becomesWhole = (): Promise<void> =>
    until(
      async () => (await Promise.all([isHealthy(REF), ...names.map(isReady)])).every(Boolean),
      'the cluster did not become whole',
    )
  let newestView = 0
  /** Processes that must stay down. The launcher replaces a killed one, so its successor is paused as it starts. */
  let keptDown: readonly string[] = []
  const readLog = (line: string): void => {
    newestView = Math.max(newestView, Number(/"view":(\d+)/.exec(line)?.[1] ?? 0))
    if (keptDown.length === 0 || !line.includes('"child_pid"')) return
    const { child, child_pid } = JSON.parse(line) as { child: string; child_pid: number }
    if (keptDown.includes(child)) process.kill(child_pid, 'SIGSTOP')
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
    },
    dataDir,
    servers: names,
    pids,
    start() {
      launcher = spawn(process.execPath, [join(root, 'dist/src/cluster/main.js')], {
        env: { ...process.env, ...own, LOG_URL: log?.url ?? '', PORT_OFFSET: String(offset) },
        stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
      })
      return ready(launcher, readLog)
    },
    stop,
    isReady,
    healthUrl: (server) => healthAt(FIRST_SERVER + names.indexOf(server)),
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
    async filesAreEqual() {
      for (let attempt = 0; attempt < 100; attempt++) {
        const report = await compareServers(dataDir, await serversIn(dataDir))
        if (report.every((file) => file.servers.every((server) => server.sha256 === file.servers[0]?.sha256)))
          return true
        await sleep(100)
      }
      return false
    },
  }
}

function ready(launcher: ChildProcess, onLine: (line: string) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    createInterface({ input: launcher.stdout! }).on('line', (line) => {
      onLine(line)
      if (line.includes('cluster ready')) resolve()
    })
    launcher.once('exit', (code) => reject(new Error(`the cluster ended with code ${code}`)))
  })
}

/** The cluster's processes: ref, broker, proxy, console, server-1 … */
function childrenOf(parent: number): Record<string, number> {
  const pids: Record<string, number> = {}
  for (const entry of readdirSync('/proc')) {
    if (!/^\d+$/.test(entry)) continue
    try {
      const stat = readFileSync(`/proc/${entry}/stat`, 'utf8')
      if (Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[1]) !== parent) continue
      const role = /\/(\w+)\/main\.js/.exec(readFileSync(`/proc/${entry}/cmdline`, 'utf8'))?.[1]
      if (role === undefined) continue
      const server = /SERVER_NAME=([\w-]+)/.exec(readFileSync(`/proc/${entry}/environ`, 'utf8'))?.[1]
      pids[server ?? role] = Number(entry)
    } catch {
      // The process has ended in the meantime.
    }
  }
  return pids
}
