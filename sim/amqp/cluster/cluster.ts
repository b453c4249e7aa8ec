/** A cluster in virtual time: real brokers, servers on one log, and real listeners. */
import type { JsonRoute } from '../../../src/platform/process/health.ts'
import '../../virtual/seam.ts'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { counts } from '../../../src/amqp/listener/counts.ts'
import { LISTENER_LIMITS } from '../../../src/amqp/listener/limits.ts'
import type { Listener } from '../../../src/amqp/listener/listener.ts'
import { startListener } from '../../../src/amqp/listener/start.ts'
import { type Broker, startBroker } from '../../../src/broker/start.ts'
import { connect, type FullClient } from '../../../src/client/client.ts'
import { TRANSFER } from '../../../src/client/large/transfer.ts'
import { type Config, loadConfig } from '../../../src/platform/config/config.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import type { RoleContext } from '../../../src/platform/process/role.ts'
import type { DirectRequest } from '../../../src/protocol/direct-link.ts'
import { NEWEST_LEVEL, type Offer } from '../../../src/protocol/levels.ts'
import { readRise } from '../../../src/services/queues/listeners/rises.ts'
import { SIZES } from '../../../src/services/queues/snapshot.ts'
import type { Sizes } from '../../../src/services/queues/types.ts'
import { type Network, networkOf } from '../../virtual/network.ts'
import { createRole } from '../../virtual/role.ts'
import { Process, running, Scheduler } from '../../virtual/scheduler.ts'
import { compactRegularly } from './compaction.ts'
import { type Delays, linkTo } from './direct-link.ts'
import { Log } from './log.ts'
import { type Server, startServer } from './server.ts'

const CONFIG = loadConfig({})
export const KEY = new ClusterKey(Buffer.alloc(32))
const FIRST_PORT = 5672
export const MANAGEMENT_OFFSET = 10_000
/** With ACCESS=open, a broker reads no keys from the real disk. */
const BROKER_CONFIGS = [0, 100, 200].map((offset) => loadConfig({ ACCESS: 'open', PORT_OFFSET: String(offset) }))

export type ClusterOptions = {
  servers?: number
  listeners?: number
  /** Up to 3. Servers and clients know all of them. */
  brokers?: number
  /** Whether the first broker runs in the first server's process, and calls that directly, as in a node. */
  isDirect?: boolean
  /** Whether each listener has a direct link to a server, as in a node. */
  isLinked?: boolean
  sizes?: Partial<Sizes>
  /** They replace those of the listener during the run. */
  limits?: { [Name in keyof typeof LISTENER_LIMITS]?: unknown }
  /** It replaces the size of the pieces of large values during the run. */
  pieceBytes?: number
  /** The feature level, which stays until `rules.holds` is cleared. */
  level?: number
  /** The first value of the cluster's `riseAt`. */
  riseAt?: number | undefined
  /** With this, the listeners admit only the keys in that folder. The rest of the cluster stays open. */
  keysDir?: string
  consumerTimeoutMs?: number
  outageTimeoutMs?: number
  hasManagement?: boolean
  definitions?: Cluster['definitions']
  amqpDefaults?: Config['amqpDefaults']
  /** Without this, the listeners follow RabbitMQ 3 unless a version is named, as the ledger expects. */
  hasDefaultVersion?: boolean
}

/** One run of a listener's process. `listener` and `counters` are missing until it has started. */
export type ListenerProcess = {
  process: Process
  port: number
  listener?: Listener
  counters?: Record<string, number>
  /** Those of its health port. */
  routes: Map<string, JsonRoute>
  /** Like SIGTERM. */
  stop(): void
}

export class Cluster {
  readonly scheduler: Scheduler
  readonly network: Network
  readonly log: Log
  /** No listener works below the served level. So the queues up to this position stand in for those of that time (D32). */
  riseAt: number | undefined
  readonly rules: Offer = { knows: NEWEST_LEVEL, holds: true }
  readonly listeners: ListenerProcess[] = []
  /** What has happened, with the warnings of all processes. */
  readonly trace: string[] = []
  servers: Server[] = []
  readonly brokers: Process[] = []
  /** How many servers each broker counts as connected. */
  readonly serversAt: unknown[] = []
  /** Each listener gets these two at its start. */
  definitions: Record<string, object[]> = {}
  amqpDefaults: Config['amqpDefaults'] = {}
  /** Sees each request on a direct link, and may delay it or its answer. */
  onDirect: (request: DirectRequest) => Delays = () => ({})
  #isLinked = false
  #hasDefaultVersion = false
  #folder: string | null = null
  #config = CONFIG
  #hasManagement = false
  #restore = (): void => {}
  #forListeners: Partial<Config> = {}

  constructor(seed: number) {
    this.scheduler = new Scheduler(seed)
    this.network = networkOf(this.scheduler)
    this.log = new Log(this.scheduler)
  }

  get active(): ListenerProcess | undefined {
    return this.listeners.find(({ process, listener }) => !process.isDead && listener?.standing.is === 'active')
  }

  note(text: string): void {
    this.trace.push(`${this.scheduler.now.toFixed(1).padStart(9)} ${running!.name}: ${text}`)
  }

  /** Starts all processes, and runs `main` once a listener is active. @throws the first error of any process */
  async run(options: ClusterOptions, main: () => Promise<unknown>): Promise<void> {
    if (options.keysDir !== undefined) this.#forListeners = { access: 'keys', keysDir: options.keysDir }
    this.#forListeners.consumerTimeoutMs = options.consumerTimeoutMs ?? 0
    this.#forListeners.outageTimeoutMs = options.outageTimeoutMs ?? CONFIG.outageTimeoutMs
    this.#hasManagement = options.hasManagement ?? false
    this.#isLinked = options.isLinked ?? false
    this.#hasDefaultVersion = options.hasDefaultVersion ?? false
    this.definitions = { ...options.definitions }
    this.amqpDefaults = options.amqpDefaults ?? {}
    const [usual, { pieceBytes }] = [{ ...LISTENER_LIMITS }, TRANSFER]
    TRANSFER.pieceBytes = options.pieceBytes ?? pieceBytes
    Object.assign(LISTENER_LIMITS, options.limits)
    try {
      await this.scheduler.run(() => this.#start(options).then(main)).finally(() => this.#restore())
    } finally {
      Object.assign(LISTENER_LIMITS, usual)
      TRANSFER.pieceBytes = pieceBytes
      if (this.#folder !== null) rmSync(this.#folder, { recursive: true })
    }
  }

  /** Changes constants of the product until the run ends. */
  override<Holder extends object>(holder: Holder, values: { [Name in keyof Holder]?: unknown }): void {
    const [usual, restoreEarlier] = [{ ...holder }, this.#restore]
    Object.assign(holder, values)
    this.#restore = () => {
      Object.assign(holder, usual)
      restoreEarlier()
    }
  }

  /** A client of the library, for the running process. */
  connect(): FullClient {
    return connect({ broker: this.#config.brokerUrls, log: this.#role().logger })
  }

  startBroker(index = 0): void {
    this.brokers[index] = this.scheduler.spawn(`broker-${index + 1}`, () => this.#openBroker(index))
  }

  #openBroker(index: number): Promise<Broker> {
    const setHealth: RoleContext['setHealth'] = (_, detail) => {
      this.serversAt[index] = detail?.workers
    }
    return startBroker({ ...this.#role(BROKER_CONFIGS[index]), setHealth })
  }

  /** Starts a listener, or starts it again after its death. */
  startListener(index: number): void {
    const [name, port, stoppers] = [`listener-${index + 1}`, FIRST_PORT + index, [] as (() => unknown)[]]
    const process = this.scheduler.spawn(name, async () => {
      const isLeftOpen = this.#hasDefaultVersion || 'rabbit_version' in this.definitions
      const amqpDefaults = {
        ...this.amqpDefaults,
        version: this.amqpDefaults.version ?? (isLeftOpen ? undefined : '3'),
      }
      const defined = { amqpDefaults, amqpDefinitions: this.#writeDefinitions() }
      const config = { ...this.#config, ...this.#forListeners, ...defined, name, amqpPort: port }
      if (this.#hasManagement) config.managementPort = port + MANAGEMENT_OFFSET
      started.counters = counts.dropped
      const link =
        this.#isLinked && linkTo(this.servers[index % this.servers.length]!, (request) => this.onDirect(request))
      const context: RoleContext = {
        ...this.#role(config),
        addRoute: (_, path, route) => void started.routes.set(path, route),
        onStop: (one) => void stoppers.unshift(one),
      }
      started.listener = await startListener(context, link ? { ownServer: () => link } : {})
    })
    const stop = async (): Promise<void> => {
      for (const stopper of stoppers.splice(0)) await stopper()
      process.kill()
    }
    const started: ListenerProcess = { process, port, routes: new Map(), stop: () => process.after(0, stop) }
    process.skewMs = this.listeners[index]?.process.skewMs ?? 0
    this.listeners[index] = started
  }

  #writeDefinitions(): string | null {
    if (Object.keys(this.definitions).length === 0) return null
    this.#folder ??= mkdtempSync(join(tmpdir(), 'compasso-sim-'))
    const path = join(this.#folder, 'definitions.json')
    writeFileSync(path, JSON.stringify(this.definitions))
    return path
  }

  async #start({
    servers = 1,
    listeners = 1,
    brokers = 1,
    isDirect = false,
    sizes,
    level = NEWEST_LEVEL,
    riseAt,
  }: ClusterOptions): Promise<void> {
    const { log, rules, scheduler } = this
    this.riseAt = riseAt
    const ranks = Array.from({ length: servers }, (_, index) => index + 1)
    const configs = BROKER_CONFIGS.slice(0, brokers)
    this.#config = { ...CONFIG, brokerUrls: configs.flatMap((one) => one.brokerUrls) }
    const brokerUrls = configs.flatMap((one) => one.brokerBackUrls)
    const common = { ranks, log, rules, level, brokerUrls, sizes: { ...SIZES, ...sizes } }
    for (const index of configs.keys()) if (index > 0 || !isDirect) this.startBroker(index)
    const start = async (rank: number): Promise<Server> => {
      const own = rank === 1 && isDirect ? { url: brokerUrls[0]!, ...(await this.#openBroker(0)) } : undefined
      if (own !== undefined) this.brokers[0] = running!
      const server = startServer(this.#role(), { ...common, rank, own })
      const read: typeof readRise.read = (...given) =>
        this.riseAt === undefined ? readRise.read(...given) : { data: { items: [{ n: this.riseAt }] } }
      server.services.set(readRise.name, { ...readRise, read })
      return server
    }
    this.servers = await Promise.all(
      ranks.map((rank) => new Process(scheduler, `server-${rank}`).run(() => start(rank))),
    )
    void compactRegularly(this.servers[0]!)
    for (let index = 0; index < listeners; index++) {
      this.startListener(index)
      do await sleep(50)
      while (this.active === undefined)
    }
  }

  #role(config: Config = this.#config): RoleContext {
    return createRole(config, KEY, (line) => this.note(line.trimEnd()))
  }
}
