/**
 * Runs the console's thread. The console stores nothing, so after a crash it is started again, while the
 * server goes on.
 */

import { Worker } from 'node:worker_threads'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { CONTAINER_BYTES } from '../../platform/base/memory.ts'
import type { Environment } from '../../platform/config/config.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { keepNewThreadsSmall } from '../../platform/process/garbage.ts'
import { LISTENER_AND_CONSOLE_LIMIT_MS, threadLimitAfter } from '../../platform/process/stop-limits.ts'
import type { NodeRole, RoleEvents } from './roles.ts'

/** The thread sets `hasEnded` to 1 when it has closed its sockets. */
export type ConsoleThreadData = { env: Environment; hasEnded: Int32Array }
export type ToConsoleThread = 'start' | 'stop' | 'exit'
export type FromConsoleThread =
  | { type: 'record'; role: NodeRole; line: string }
  | { type: 'health'; role: NodeRole; ready: boolean }
  | { type: 'fatal'; message: string }
  | { type: 'started' | 'stopped' }

export type ConsoleThread = {
  /** Resolves when the console listens. */
  start(): Promise<void>
  stop(): Promise<void>
}

const AGAIN_MS = 1000
/** This is what `--max-semi-space-size=16` gives a process. */
const YOUNG_MB = 48
/** A smaller container needs that room for the listener's messages. */
const ROOMY_BYTES = 640 << 20

/** The thread loads its modules at once, while the main thread loads its own. */
export function loadConsoleThread(env: Environment, logger: Logger, events: RoleEvents): ConsoleThread {
  let state: 'starting' | 'running' | 'stopping' = 'starting'
  let stoppingSince: number | null = null
  let onStarted = (): void => {}
  let onStopped = (): void => {}
  const hasEnded = new Int32Array(new SharedArrayBuffer(4))
  const take = (message: FromConsoleThread): void => {
    if (message.type === 'record') events.onRecord(message.role, message.line)
    else if (message.type === 'health') events.onHealth(message.role, message.ready)
    else if (message.type === 'fatal' && state === 'starting') events.fatal(message.message)
    else if (message.type === 'fatal') logger.error(message.message)
    else if (message.type === 'started') onStarted()
    else onStopped()
  }
  const onExit = (): void => {
    if (state === 'stopping') return onStopped()
    if (state === 'starting') events.fatal('the console could not start')
    events.onHealth('console', false)
    logger.warn('the console has ended, and is being started again')
    setTimeout(() => {
      if (state === 'stopping') return
      hasEnded[0] = 0
      thread = load()
      post('start')
    }, AGAIN_MS)
  }
  const load = (): Worker =>
    new Worker(new URL('./console-thread.js', import.meta.url), {
      workerData: { env, hasEnded } satisfies ConsoleThreadData,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
    })
      .on('message', take)
      .on('error', (err) => logger.error({ err }, 'the console crashed'))
      .on('exit', onExit)
  const post = (message: ToConsoleThread): void => thread.postMessage(message)
  if (CONTAINER_BYTES < ROOMY_BYTES) keepNewThreadsSmall()
  let thread = load()
  // Node would end the thread without letting it close its sockets, and zeromq.js would then abort the process.
  process.on('exit', () => {
    post('exit')
    Atomics.wait(hasEnded, 0, 0, threadLimitAfter(stoppingSince === null ? 0 : performance.now() - stoppingSince))
  })
  return {
    async start() {
      if (state === 'starting') post('start')
      await new Promise<void>((resolve) => (onStarted = resolve))
      if (state === 'starting') state = 'running'
    },
    async stop() {
      state = 'stopping'
      stoppingSince = performance.now()
      post('stop')
      await isDoneWithin(new Promise<void>((resolve) => (onStopped = resolve)), LISTENER_AND_CONSOLE_LIMIT_MS)
    },
  }
}
