/** A node in virtual time, with the real ref, broker, server, store and listener, and with clients of its own. */
import { mkdtempSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChannelModel, ConfirmChannel } from 'amqplib'
import { Command } from 'commander'
import type { StoredDefinitions } from '../../src/amqp/listener/definitions/stored/stored.ts'
import type { Listener } from '../../src/amqp/listener/listener.ts'
import { startListener } from '../../src/amqp/listener/start.ts'
import { startBroker } from '../../src/broker/start.ts'
import { addSet, readSet } from '../../src/cli/commands/queues/set.ts'
import { addKeep, readKeep } from '../../src/cli/commands/storage/keep.ts'
import { connect, type FullClient } from '../../src/client/client.ts'
import { type Config, loadConfig } from '../../src/platform/config/config.ts'
import { ClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { measure } from '../../src/platform/metrics/measure.ts'
import type { AskTarget } from '../../src/platform/net/ask.ts'
import { askStorage } from '../../src/platform/net/ask-storage.ts'
import { type Login, spareKeyOf } from '../../src/platform/net/credentials.ts'
// These are loaded on demand, which would take real time.
import '../../src/platform/net/zmtp/exchange.ts'
import '../../src/server/accounts/users/defined.ts'
import type { RoleContext } from '../../src/platform/process/role.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { NEWEST_LEVEL } from '../../src/protocol/levels.ts'
import { startRef } from '../../src/ref/start.ts'
import { type RunningServer, startServer } from '../../src/server/server.ts'
import type { State } from '../../src/services/index.ts'
import { SIZES } from '../../src/services/queues/snapshot.ts'
import { Violation } from '../checks/violation.ts'
import { disk } from '../virtual/disk.ts'
import { createRole } from '../virtual/role.ts'
import { Process, Scheduler } from '../virtual/scheduler.ts'
import { amqplib } from '../virtual/seam.ts'
import { compactions } from '../virtual/threads.ts'
import type { Setup } from './setups.ts'

export const [HOUR_MS, DAY_MS, YEAR_DAYS] = [3_600_000, 86_400_000, 365]
const KEY = new ClusterKey(Buffer.alloc(32))
const ENV = { REPLICAS: '1', SERVER_NAME: 'server-1', AMQP_PORT: '5672', SERVE_NAMES: '*' }
/** What has not happened after so much virtual time counts as never happening. */
const PATIENCE_MS = 90_000
/** This is longer than the pause between two compactions that belong together. */
const CALM_MS = 1600
const LOOK_MS = 100

export type Rule = {
  cases: string[]
  /** The cases that a full run also tries with the defaults, if no policy bears on the others. */
  withDefaults?: string[]
  /** The cases that it also tries with the checklist, if the fallback replaces what the others are about. */
  withChecklist?: string[]
  /** Otherwise each case gets a new node. */
  sharesNode: boolean
  judge(node: AgeingNode, cases: string[]): Promise<void>
}

export class AgeingNode {
  readonly setup: Setup
  readonly failures: string[] = []
  readonly notes: string[] = []
  /** The records in the logs of its roles. */
  readonly warnings: Data[] = []
  /** The writing services that have had a request. */
  readonly used = new Set<string>()
  /** The server's. */
  readonly folder: string
  /** The server's port for an operator's tools. */
  readonly tools: AskTarget
  processes: Process[] = []
  server!: RunningServer
  client!: FullClient
  #listener!: Listener
  readonly #scheduler = new Scheduler(1)
  readonly #config: Config

  constructor(setup: Setup) {
    this.setup = setup
    const env = { ...ENV, ...setup.env, DATA_DIR: resolve(mkdtempSync('data-')) }
    // Only the sockets for the proxy would bypass the simulated network.
    this.#config = { ...loadConfig(env), proxyInUrls: [], proxyOutUrls: [], jobsInMemory: SIZES.entries }
    this.folder = join(env.DATA_DIR, ENV.SERVER_NAME)
    this.tools = { url: `tcp://127.0.0.1:${this.#config.peerPort}`, port: 'peers', credentials: KEY.credentials }
  }

  get day(): number {
    return Math.floor(this.#scheduler.now / DAY_MS)
  }

  get state(): State {
    return this.server.engine.state()!
  }

  /** Founds the cluster, sets it up, and runs `main`. @throws the first error of any process */
  async live(main: () => Promise<void>): Promise<void> {
    try {
      await this.#scheduler.run(async () => {
        await this.restart()
        this.client = this.connect()
        for (const command of this.setup.commands) await this.command(command)
        await main()
      })
    } finally {
      for (const { close } of disk.open.values()) close()
      disk.small = null
      compactions.areStalled = false
      // Each server listens for the faults of the Lab.
      process.removeAllListeners('message')
      rmSync(this.#config.dataDir, { recursive: true })
    }
  }

  /** Kills the node if it runs, and starts it. @param onLoaded is called when the server has loaded its folder */
  async restart({ skewMs = 0, onLoaded = (): void => {} } = {}): Promise<void> {
    for (const process of this.processes) process.kill()
    this.processes = ['server', 'listener'].map((name) => Object.assign(new Process(this.#scheduler, name), { skewMs }))
    await this.processes[0]!.run(async () => {
      const [broker] = await Promise.all([startBroker(this.#role()), startRef(this.#role())])
      this.server = await startServer(this.#role(), { ...broker, url: broker.servers })
      onLoaded()
      this.#noteUses()
    })
    await this.until('the newest level of rules', () => this.state.level === NEWEST_LEVEL)
    this.#listener = await this.processes[1]!.run(() => startListener(this.#role()))
    await this.settle()
  }

  connect(login?: Login): FullClient {
    return connect({ broker: this.#config.brokerUrls, ...login, tokens: new Map(), log: { warn() {} } })
  }

  async amqp(vhost = ''): Promise<{ connection: ChannelModel; channel: ConfirmChannel }> {
    const connection = (await amqplib.connect(`amqp://127.0.0.1:${ENV.AMQP_PORT}/${vhost}`)).on('error', () => {})
    return { connection, channel: (await connection.createConfirmChannel()).on('error', () => {}) }
  }

  /** Changes users, virtual hosts, permissions or policies, as the management API does. */
  async provision(work: (stored: StoredDefinitions) => Promise<unknown>): Promise<void> {
    const { standing } = this.#listener
    if (standing.is !== 'active') throw new Error('the listener is not active')
    const [result] = await this.processes[1]!.run(() => Promise.allSettled([work(standing.vhosts.stored)]))
    if (result.status === 'rejected') throw result.reason
  }

  /** Reads a command as `compasso` does, and sends its request. @throws for any command but `keep` and `queue set` */
  async command(text: string): Promise<void> {
    const program = new Command().exitOverride()
    addKeep(program)
    const keep = program.commands[0]!
    keep.action(async () => void (await askStorage(this.tools, 'keep', readKeep(keep.args, keep.opts())!)))
    const queue = program.command('queue')
    addSet(queue)
    queue.commands[0]!.action(
      async (name, options) => void (await this.client.call('queue.set', readSet(name, options))),
    )
    await program.parseAsync(text.split(/\s+/), { from: 'user' })
  }

  /** Skips time in equal steps. After each, the node does all that has come due. */
  async pass(ms: number, steps = 1): Promise<void> {
    for (let step = 0; step < steps; step++) {
      this.#scheduler.skip(ms / steps)
      await this.settle()
    }
  }

  /** Waits until the listener is active, and no further compaction follows. */
  async settle(): Promise<void> {
    let [seen, busyAt] = [this.state.storage.cuts, performance.now()]
    await this.until('the end of compactions, with an active listener', () => {
      const { cuts, pending } = this.state.storage
      if (cuts !== seen || pending !== null) [seen, busyAt] = [cuts, performance.now()]
      return performance.now() - busyAt >= CALM_MS && this.#listener.standing.is === 'active'
    })
  }

  async until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
    for (const last = performance.now() + PATIENCE_MS; !(await isSo()); await sleep(LOOK_MS))
      if (performance.now() > last) throw new Violation(`on day ${this.day}, waited in vain for ${what}`)
  }

  /** @returns why the work has failed or has not ended, or null */
  refusalOf(work: () => Promise<unknown>): Promise<string | null> {
    return new Promise((resolve, reject) => {
      // Days that the work skips do not count.
      let leftMs = PATIENCE_MS
      const timer = setInterval(() => {
        leftMs -= CALM_MS
        if (leftMs < 0) resolve('no answer')
      }, CALM_MS)
      work()
        .then(
          () => resolve(null),
          (error: Error) => (error instanceof TypeError ? reject(error) : resolve(error.message)),
        )
        .finally(() => clearInterval(timer))
    })
  }

  /** Notes a failure unless the work succeeds. @returns whether it has */
  async expect(what: string, work: () => Promise<unknown>): Promise<boolean> {
    const refusal = await this.refusalOf(work)
    if (refusal !== null) this.failures.push(`${what} fails on day ${this.day}: ${refusal}`)
    return refusal === null
  }

  #role(): RoleContext {
    const role = createRole(this.#config, KEY, (line) => this.warnings.push(JSON.parse(line)))
    return { ...role, clientKey: spareKeyOf(role.door, () => KEY.clientCredentials), measure }
  }

  #noteUses(): void {
    const services = this.server.app.services as Map<string, object>
    for (const [name, service] of this.server.app.services) {
      if (!('log' in service)) continue
      const prepare: typeof service.prepare = (...values) => {
        this.used.add(service.name)
        return service.prepare(...values)
      }
      services.set(name, { ...service, prepare })
    }
  }
}
