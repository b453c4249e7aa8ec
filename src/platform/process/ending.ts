/** How a process ends: in order when it is asked to, and with one line in its log after an error. */
import { PluginError } from '../../protocol/plugin.ts'
import { StartError } from '../base/start-error.ts'
import { ConfigError } from '../config/config.ts'
import type { Logger } from '../logger/logger.ts'
import { onParentGone } from './parent.ts'

export type Stopper = () => Promise<void> | void

/**
 * Ends the process with exit code 1 at any error that nobody catches.
 * @param recoversFrom gets such an error first, and says whether it has dealt with it
 * @returns a function that ends the process for an error
 */
export function endOnErrors(
  name: string,
  logger: Logger,
  recoversFrom: (error: unknown) => boolean = () => false,
): (error: unknown) => never {
  const fail = (error: unknown): never => {
    const line = startFailure(error)
    if (line === null) logger.fatal({ err: error }, `${name} crashed`)
    else logger.fatal({ startError: true }, line)
    process.exit(1)
  }
  const onUncaught = (error: unknown): unknown => recoversFrom(error) || fail(error)
  process.on('uncaughtException', onUncaught)
  process.on('unhandledRejection', onUncaught)
  return fail
}

/** Stops once, however many signals arrive. @param stopAll resolves with whether there was no error */
export function stopOnRequest(logger: Logger, limitMs: number, stopAll: () => Promise<boolean>): void {
  let stopping = false
  const stop = (reason: string): void => {
    if (stopping) return
    stopping = true
    logger.tell('info', 'stopping', { reason })
    setTimeout(() => {
      logger.error({ seconds: limitMs / 1000 }, 'did not stop in time')
      process.exit(1)
    }, limitMs).unref()
    void stopAll().then((clean) => process.exit(clean ? 0 : 1))
  }
  process.on('SIGTERM', () => stop('SIGTERM'))
  process.on('SIGINT', () => stop('SIGINT'))
  // If the cluster's launcher has started this process, nobody else would ever stop it.
  onParentGone(() => stop('the process that started this one is gone'))
}

/** Runs the stoppers, the last one first. @returns whether none has failed */
export async function unwind(stoppers: Stopper[], logger: Logger): Promise<boolean> {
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
  EADDRINUSE:
    "is in use by another process; set that port's variable, such as HEALTH_PORT, or move a whole cluster with PORT_OFFSET=100",
  EACCES: 'may not be used by this user; PORT_OFFSET=10000 moves every port',
  EADDRNOTAVAIL: 'is not an address of this machine',
}

/** The line for an error that is not a bug in Compasso, or null. */
export function startFailure(error: unknown): string | null {
  if (error instanceof StartError || error instanceof ConfigError || error instanceof PluginError) return error.message
  const { code, address, port, path, message } = error as NodeJS.ErrnoException & { address?: string; port?: number }
  const what = code === undefined ? undefined : ADDRESS_FAILURES[code]
  if (what === undefined) return null
  if (path !== undefined) return message
  return `address ${port === undefined ? (address ?? message) : `${address}:${port}`} ${what}`
}
