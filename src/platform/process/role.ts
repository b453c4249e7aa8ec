/**
 * What all processes have in common: configuration, logger, health server, start and clean end. Each role's `main.ts`
 * is one call of `runRole`.
 */

import { randomUUID } from 'node:crypto'
import { PluginError } from '../../protocol/plugin.ts'
import type { Whereabouts } from '../../protocol/status.ts'
import { StartError } from '../base/start-error.ts'
import { type Config, ConfigError, envWarnings, loadConfig } from '../config/config.ts'
import { type ClusterKey, makeClusterKey, readClusterKey } from '../keys/cluster-key.ts'
import { ignoreClusterKey } from '../keys/git.ts'
import type { Credentials } from '../keys/pair.ts'
import { monitoringToken } from '../keys/tokens.ts'
import { type Audit, createAudit } from '../logger/audit.ts'
import { createLogger, type Logger } from '../logger/logger.ts'
import { createMessageLog, type MessageLog } from '../logger/message-log.ts'
import { startHealth } from './health.ts'
import { type Role, requireAccess, warnIfOpen } from './open-ports.ts'
import { onParentGone } from './parent.ts'
import { pluginWarnings } from './plugin-sources.ts'
import { STOP_LIMIT_MS } from './stop-limits.ts'
import { tuneV8 } from './v8.ts'

export type RoleContext = {
  config: Config
  logger: Logger
  messages: MessageLog | null
  clusterKey: ClusterKey
  /** The key for the ports of clients; undefined if they are open. */
  clientKey: Credentials | undefined
  audit: Audit
  /** Registers a function to run before the process ends. The function registered last runs first. */
  onStop(stopper: () => Promise<void> | void): void
  /** Sets whether requests would succeed now. A process is not ready until it calls this. */
  setHealth(ready: boolean, detail?: Record<string, unknown>): void
  /** For a server: sets what its health port answers to `GET /peer`. */
  setWhereabouts(whereabouts: Whereabouts): void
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
  tuneV8()
  let config: Config
  try {
    config = loadConfig()
    requireAccess(config)
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    process.stderr.write(`${error.message}\n`)
    process.exit(1)
  }
  let readClock = (): number => 0
  const logger = createLogger(config, role, undefined, () => readClock())
  // Process ids are reused, in containers at every start. The random id tells one run from the next.
  logger.debug({ run: randomUUID() }, `${role} begins`)
  // Under the launcher, only the launcher warns.
  if (!process.connected)
    for (const line of [...envWarnings(), ...pluginWarnings(config.servicesDir)]) logger.warn(line)
  const fail = (error: unknown): never => {
    const line = startFailure(error)
    if (line === null) logger.fatal({ err: error }, `${role} crashed`)
    else logger.fatal({ startError: true }, line)
    process.exit(1)
  }
  process.on('uncaughtException', fail)
  process.on('unhandledRejection', fail)

  const tellLauncher = createReadinessReporter()
  const stoppers: (() => Promise<void> | void)[] = []
  stopOnRequest(stoppers, logger)
  const run = async (): Promise<void> => {
    const audit = createAudit(logger)
    if (makeClusterKey(config.keysDir)) {
      ignoreClusterKey(config)
      logger.info("made the cluster's key")
    }
    const clusterKey = readClusterKey(config.keysDir)
    const token = config.access === 'keys' ? monitoringToken(clusterKey) : undefined
    const health = await startHealth(role, config.bindHost, config.healthPort, () => readClock(), token)
    stoppers.push(() => health.close())
    // In a cluster started by the launcher, the launcher gives this warning once for all processes.
    if (!process.connected) warnIfOpen(logger, config)
    await start({
      config,
      logger,
      messages: createMessageLog(logger),
      clusterKey,
      clientKey: config.access === 'keys' ? clusterKey.clientCredentials : undefined,
      audit,
      onStop: (stopper) => stoppers.push(stopper),
      setHealth(ready, detail) {
        health.set(ready, detail)
        tellLauncher(ready, readClock())
      },
      setWhereabouts: health.setWhereabouts,
      setClock(read) {
        readClock = read
      },
      fatal: (message) => fail(new StartError(message)),
    })
  }
  run().catch(fail)
}

/** What a process tells the launcher that started it, whenever its readiness changes. */
export type Readiness = { ready: boolean; clock: number }

function createReadinessReporter(): (ready: boolean, clock: number) => void {
  let told = false
  return (ready, clock) => {
    if (ready === told || !process.connected) return
    told = ready
    const readiness: Readiness = { ready, clock }
    // Errors are ignored: if the launcher is gone, this process ends anyway.
    process.send!(readiness, undefined, undefined, () => {})
  }
}

/** Runs the stoppers once, however many signals arrive. */
function stopOnRequest(stoppers: (() => Promise<void> | void)[], logger: Logger): void {
  let stopping = false
  const stop = (reason: string): void => {
    if (stopping) return
    stopping = true
    logger.tell('info', 'stopping', { reason })
    setTimeout(() => {
      logger.error({ seconds: STOP_LIMIT_MS / 1000 }, 'did not stop in time')
      process.exit(1)
    }, STOP_LIMIT_MS).unref()
    void unwind(stoppers, logger).then((clean) => process.exit(clean ? 0 : 1))
  }
  process.on('SIGTERM', () => stop('SIGTERM'))
  process.on('SIGINT', () => stop('SIGINT'))
  // If the cluster's launcher has started this process, nobody else would ever stop it.
  onParentGone(() => stop('the process that started this one is gone'))
}

async function unwind(stoppers: (() => Promise<void> | void)[], logger: Logger): Promise<boolean> {
  let clean = true
  for (let stopper = stoppers.pop(); stopper !== undefined; stopper = stoppers.pop()) {
    try {
      await stopper()
    } catch (error) {
      clean = false
      logger.error({ err: error }, 'an error while stopping')
    }
  }
  return clean
}

const ADDRESS_FAILURES: Readonly<Record<string, string>> = {
  EADDRINUSE: 'is in use by another process; PORT_OFFSET=100 moves every port',
  EACCES: 'may not be used by this user; PORT_OFFSET=10000 moves every port',
  EADDRNOTAVAIL: 'is not an address of this machine',
}

/** The line for an error that is not a bug in Compasso, or null. */
function startFailure(error: unknown): string | null {
  if (error instanceof StartError || error instanceof ConfigError || error instanceof PluginError) return error.message
  const { code, address, port, path, message } = error as NodeJS.ErrnoException & { address?: string; port?: number }
  const what = code === undefined ? undefined : ADDRESS_FAILURES[code]
  if (what === undefined) return null
  if (path !== undefined) return message
  return `address ${port === undefined ? (address ?? message) : `${address}:${port}`} ${what}`
}
