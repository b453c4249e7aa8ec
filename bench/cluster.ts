/** Runs a cluster of one version for the benchmark, as `npm start` does, with its own ports and data directory. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { compareServers, serversIn } from '../src/platform/files/compare.ts'
import { PORTS } from '../src/protocol/ports.ts'
import type { TestLog } from '../test/support/engines.ts'
import { freeOffset } from '../test/support/ports.ts'
import { atEnd } from './cleanup.ts'
import type { CompassoTarget } from './drivers/compasso.ts'
import type { System } from './system.ts'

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
  /** Whether the files of all servers are equal; waits up to 10 seconds for the last lines. */
  filesAreEqual(): Promise<boolean>
}

/** The offset of server-1's health port from PORTS.health. */
const FIRST_SERVER = 11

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
    pids: () => (launcher === null ? {} : { ...childrenOf(launcher.pid!), ...nodes, launcher: launcher.pid! }),
    start() {
      launcher = spawn(process.execPath, [join(root, 'dist/src/cluster/main.js')], {
        env: { ...process.env, ...own, LOG_URL: log?.url ?? '', PORT_OFFSET: String(offset) },
        stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
      })
      return ready(launcher)
    },
    stop,
    async isReady(server) {
      const port = PORTS.health + FIRST_SERVER + names.indexOf(server) + offset
      return fetch(`http://127.0.0.1:${port}/healthz`).then(
        ({ ok }) => ok,
        () => false,
      )
    },
    async filesAreEqual() {
      for (let attempt = 0; attempt < 100; attempt++) {
        const report = await compareServers(dataDir, await serversIn(dataDir))
        if (report.every((file) => file.servers.every((server) => server.sha256 === file.servers[0]?.sha256)))
          return true
        await new Promise((resolve) => setTimeout(resolve, 100))
      }
      return false
    },
  }
}

function ready(launcher: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    createInterface({ input: launcher.stdout! }).on('line', (line) => {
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
