/** Runs a cluster, as `npm start` does, with a network, disks and clocks that can be broken on demand. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { PORTS } from '../../../src/protocol/ports.ts'
import { type Cluster, type ProcessName, startCluster } from '../cluster/cluster.ts'
import { ask } from '../cluster/keys.ts'
import { freeOffset } from '../cluster/ports.ts'
import { waitFor } from '../wait.ts'
import { type Clocks, createClocks } from './clocks.ts'
import { type Control, createControl } from './control.ts'
import { createDisks, type Disks } from './disks.ts'
import { createNetwork, type Network, type Processes } from './network.ts'

export type HostileOptions = {
  servers?: number
  /** The parts that can be broken. Each needs its tools (tools.ts). Processes can always be killed and paused. */
  network?: boolean
  disks?: boolean
  clocks?: boolean
  /** For some processes, a command in front of Node. */
  prefixes?: Record<ProcessName, string[]>
  env?: Record<string, string>
  /** The servers' endpoint of a further broker, which the caller runs. No relay is in front of it. */
  secondBroker?: string | undefined
}

export type Hostile = {
  cluster: Cluster
  /** server-1 … */
  servers: readonly ProcessName[]
  /** The servers, ref, broker and proxy. */
  names: readonly ProcessName[]
  /** Contains the data directory and the files of the faults; removed by `stop`. */
  directory: string
  /** The broker's endpoint for clients; it leads through the network's relay, if there is one. */
  brokerUrl: string
  network: Network
  disks: Disks
  clocks: Clocks
  /** Kills a process, with SIGKILL or with `end`, and keeps it from being started again. Resolves when it is gone. */
  takeDown(name: ProcessName, end?: (pid: number) => Promise<void>): Promise<void>
  /** Lets the process start again. */
  bringUp(name: ProcessName): void
  /** Sets the command in front of Node for the next starts of a process. */
  prefix(name: ProcessName, command: readonly string[]): void
  /** Resolves when every process is ready and every server is in the view. */
  whole(limitMs?: number): Promise<void>
  stop(options?: { keepData?: boolean }): Promise<void>
}

const WHOLE_LIMIT_MS = 90_000

/** Starts the cluster and waits until it is ready. */
export async function startHostile(options: HostileOptions = {}): Promise<Hostile> {
  const { servers: count = 3 } = options
  const directory = mkdtempSync(join(tmpdir(), 'compasso-hostile-'))
  const dataDir = join(directory, 'data')
  const servers = Array.from({ length: count }, (_, index) => `server-${index + 1}`)
  const names = ['ref', 'broker', 'proxy', ...servers]
  const base = { REPLICAS: String(count), BOTS: '0', DATA_DIR: dataDir, ...options.env }
  const portOffset = await freeOffset(base)
  const control = createControl(join(directory, 'control'))
  for (const [name, command] of Object.entries(options.prefixes ?? {})) control.prefix(name, command)
  const world = await createWorld(options, { directory, dataDir, servers, names, control, base, portOffset })
  const env: Record<string, string> = { ...base, ...control.env, ...world.network?.env }
  if (options.secondBroker !== undefined) {
    const first = env.BROKER_BACK_URL ?? `tcp://127.0.0.1:${PORTS.brokerBack + portOffset}`
    env.BROKER_BACK_URL = `${first},${options.secondBroker}`
  }
  const cluster = await startCluster({ servers: count, env, dataDir, portOffset, preload: control.preload })
  world.started({ names, pid: cluster.pid, onRecord: cluster.onRecord })
  const hostile: Hostile = {
    cluster,
    servers,
    names,
    directory,
    brokerUrl: world.network?.brokerUrl ?? cluster.config.brokerUrls[0]!,
    network: part(world.network, 'network'),
    disks: part(world.disks, 'disks'),
    clocks: part(world.clocks, 'clocks'),
    takeDown: (name, end) => takeDown(cluster, control, name, end),
    bringUp: control.release,
    prefix: control.prefix,
    whole: (limitMs = WHOLE_LIMIT_MS) => whole(cluster, names, count, limitMs),
    async stop({ keepData = false } = {}) {
      try {
        await cluster.stop({ keepData: true })
      } finally {
        await world.network?.close()
        world.disks?.close()
        if (!keepData) rmSync(directory, { recursive: true, force: true })
      }
    },
  }
  try {
    await cluster.ready
  } catch (error) {
    await hostile.stop().catch(() => {})
    throw error
  }
  return hostile
}

type Site = {
  directory: string
  dataDir: string
  servers: readonly ProcessName[]
  names: readonly ProcessName[]
  control: Control
  base: Record<string, string>
  portOffset: number
}
type World = {
  network: Network | null
  disks: Disks | null
  clocks: Clocks | null
  /** Call this when the cluster has been started. */
  started(processes: Processes): void
}

async function createWorld(options: HostileOptions, site: Site): Promise<World> {
  const { directory, dataDir, servers, names, control } = site
  let started: World['started'] = () => {}
  const processes = new Promise<Processes>((resolve) => {
    started = resolve
  })
  const config = loadConfig({ ...site.base, PORT_OFFSET: String(site.portOffset) })
  const network = options.network ? await createNetwork(config, processes) : null
  const clocks = options.clocks ? createClocks(directory, names, control) : null
  const disks = options.disks ? await createDisks(directory, dataDir, servers) : null
  return { network, disks, clocks, started }
}

/** Stands for a part that was not requested: using it is an error in the test. */
function part<T extends object>(given: T | null, name: string): T {
  if (given !== null) return given
  const missing = (): never => {
    throw new Error(`this cluster was started without a ${name} that breaks`)
  }
  return new Proxy({}, { get: missing }) as T
}

async function takeDown(
  cluster: Cluster,
  control: Control,
  name: ProcessName,
  end = async (pid: number): Promise<void> => void process.kill(pid, 'SIGKILL'),
): Promise<void> {
  control.hold(name)
  const pid = cluster.pid(name)!
  await end(pid)
  await waitFor(() => !existsSync(`/proc/${pid}`), `${name} to be gone`)
}

async function whole(cluster: Cluster, names: readonly string[], servers: number, limitMs: number): Promise<void> {
  let missing: string[] = []
  await waitFor(
    async () => {
      const ready = await Promise.all(names.map((name) => cluster.isReady(name)))
      missing = names.filter((_, index) => !ready[index])
      if (missing.length > 0) return false
      // With a log there are no views.
      if (cluster.config.logAddress) return true
      const status = await ask(cluster.config.refUrl, 'status').catch(() => null)
      const members = (status?.view as { members: unknown[] } | null)?.members.length ?? 0
      if (members !== servers) missing = [`${servers - members} servers in the view`]
      return members === servers
    },
    () => `the cluster to be whole; missing: ${missing}; the log ends\n${cluster.log().slice(-4000)}`,
    limitMs,
  )
}
