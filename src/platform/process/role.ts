/**
 * What all processes have in common: configuration, logger, health server, start and clean end. Each role's `main.ts`
 * is one call of `runRole`.
 */

import { randomUUID } from 'node:crypto'
import type { Whereabouts } from '../../protocol/status.ts'
import type { Door } from '../base/door.ts'
import { requireNode } from '../base/oldest-node.ts'
import { StartError } from '../base/start-error.ts'
import { createDoor, followsGuest, hidesAmqpMetrics } from '../config/access.ts'
import { readCompose } from '../config/compose.ts'
import { type Config, ConfigError, envWarnings, loadConfig } from '../config/config.ts'
import { type ClusterKey, makeClusterKey, readClusterKey } from '../keys/cluster-key.ts'
import { ignoreClusterKey } from '../keys/git.ts'
import { monitoringToken } from '../keys/tokens.ts'
import { type Audit, createAudit } from '../logger/audit.ts'
import { createLogger, type Logger, type LogStream } from '../logger/logger.ts'
import { createMessageLog, type MessageLog } from '../logger/message-log.ts'
import { createThrottledWarn } from '../logger/throttled-warnings.ts'
import { type Metrics, measure, processReadings } from '../metrics/measure.ts'
import { type ClientCredentials, spareKeyOf } from '../net/credentials.ts'
import { logRefusalsTo } from '../net/descriptors.ts'
import { belongTo } from '../net/own-cluster.ts'
import { endOnErrors, type Stopper, stopOnRequest, unwind } from './ending.ts'
import { findCluster } from './find-cluster.ts'
import { fitGarbageToContainer, shrinkHeapBeforeWork } from './garbage.ts'
import { type HealthAccess, type HealthServer, startHealth } from './health.ts'
import { type Instruments, MAIN_INSTRUMENTS } from './instruments.ts'
import { type Role, requireAccess, warnIfOpen } from './open-ports.ts'
import { pluginWarnings } from './plugin-sources.ts'
import { STOP_LIMIT_MS } from './stop-limits.ts'
import { tuneV8 } from './v8.ts'

export type RoleContext = {
  config: Config
  logger: Logger
  messages: MessageLog | null
  clusterKey: ClusterKey
  /** Whether every port needs a login or a key. */
  door: Door
  /** The key for the brokers and the proxies; undefined with ACCESS=open. */
  clientKey: ClientCredentials | undefined
  audit: Audit
  /** Adds a source of this role's metrics. */
  measure: Metrics['measure']
  /** Registers a function to run before the process ends. The function registered last runs first. */
  onStop(stopper: Stopper): void
  /** Sets whether requests would succeed now. A process is not ready until it calls this. */
  setHealth(ready: boolean, detail?: Record<string, unknown>): void
  /** For a server: sets what its health port answers to `GET /peer`. */
  setWhereabouts(whereabouts: Whereabouts): void
  /** Adds a route to its health port. */
  addRoute: HealthServer['addRoute']
  /**
   * Sets the function that reads the process's Lamport clock, for log records and `/healthz`. Until then, they show 0.
   */
  setClock(read: () => number): void
  /** Ends the process with one line and exit code 1. For problems that a restart does not solve. */
  fatal(message: string): never
}

/**
 * Runs a role until SIGTERM, SIGINT or the end of the process that started it, then exits with code 0. An error ends
 * the process with one line in the log output and exit code 1.
 */
export function runRole(role: Role, start: (context: RoleContext) => Promise<unknown>): void {
  requireNode()
  tuneV8()
  if (readCompose() !== null) shrinkHeapBeforeWork()
  fitGarbageToContainer()
  let config: Config
  try {
    config = loadConfig()
    requireAccess(config)
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    process.stderr.write(`${error.message}\n`)
    process.exit(1)
  }
  const log = createRoleLog(role, config, MAIN_INSTRUMENTS)
  const { logger } = log
  // Under the launcher, only the launcher warns.
  if (!process.connected)
    for (const line of [...envWarnings(), ...pluginWarnings(config.servicesDir)]) logger.warn(line)
  const fail = endOnErrors(role, logger)
  const stoppers: Stopper[] = []
  stopOnRequest(logger, STOP_LIMIT_MS, () => unwind(stoppers, logger))
  measure(processReadings)
  const run = async (): Promise<void> => {
    if (makeClusterKey(config.keysDir)) {
      ignoreClusterKey(config)
      logger.info("made the cluster's key")
    }
    const context = await openRole(log, config, {
      clusterKey: readClusterKey(config.keysDir),
      door: createDoor(config),
      onStop: (stopper) => stoppers.push(stopper),
      onHealth: (ready) => tellLauncher({ ready, clock: log.readClock() }),
      fatal: (message) => fail(new StartError(message)),
    })
    // In a cluster started by the launcher, the launcher gives this warning once for all processes.
    if (!process.connected) warnIfOpen(logger, config, context.door)
    if (role !== 'ref') belongTo(await findCluster(role, config, context.clusterKey, createThrottledWarn(logger)))
    await start(context)
  }
  run().catch(fail)
}

/** A role's logger, and what it is made of. It exists before the rest, so that a failed start can be logged. */
export type RoleLog = { role: Role; logger: Logger; instruments: Instruments; readClock(): number }

export function createRoleLog(role: Role, config: Config, instruments: Instruments, stream?: LogStream): RoleLog {
  const logger = createLogger(config, role, stream, () => log.readClock(), instruments)
  const log: RoleLog = { role, logger, instruments, readClock: () => 0 }
  // Process ids are reused, in containers at every start. The random id tells one run from the next.
  logger.debug({ run: randomUUID() }, `${role} begins`)
  return log
}

/** What a role needs of its process. `onHealth` is called whenever its readiness changes. */
type Host = Pick<RoleContext, 'clusterKey' | 'door' | 'onStop' | 'fatal'> & { onHealth(ready: boolean): void }

export function healthAccess(config: Config, clusterKey: ClusterKey, door: Door): HealthAccess {
  const hidesAmqp = (): boolean => hidesAmqpMetrics(config)
  return { token: monitoringToken(clusterKey), door, hidesMetrics: followsGuest(config), hidesAmqp }
}

function clientKeyOf({ access }: Config, { clusterKey, door }: Omit<Host, 'onHealth'>): ClientCredentials | undefined {
  if (access === 'open') return undefined
  return access === 'keys' ? clusterKey.clientCredentials : spareKeyOf(door, () => clusterKey.clientCredentials)
}

/** Opens a role's health port, and makes its context. */
export async function openRole(log: RoleLog, config: Config, { onHealth, ...host }: Host): Promise<RoleContext> {
  const { role, logger, instruments } = log
  logRefusalsTo(logger)
  const access = healthAccess(config, host.clusterKey, host.door)
  const health = await startHealth(role, config.bindHost, config.healthPort, () => log.readClock(), access, instruments)
  host.onStop(() => health.close())
  let wasReady = false
  return {
    ...host,
    config,
    logger,
    messages: createMessageLog(logger),
    clientKey: clientKeyOf(config, host),
    audit: createAudit(logger, instruments),
    measure: instruments.measure,
    setHealth(ready, detail) {
      health.set(ready, detail)
      if (ready !== wasReady) onHealth(ready)
      wasReady = ready
    },
    setWhereabouts: health.setWhereabouts,
    addRoute: health.addRoute,
    setClock(read) {
      log.readClock = read
    },
  }
}

/** What a process tells the launcher that started it, whenever its readiness changes. */
export type Readiness = { ready: boolean; clock: number }

function tellLauncher(readiness: Readiness): void {
  // Errors are ignored: if the launcher is gone, this process ends anyway.
  if (process.connected) process.send!(readiness, undefined, undefined, () => {})
}
