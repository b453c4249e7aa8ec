/** Runs one process of the cluster: starts it, restarts it when it dies, and stops it. */
import type { ChildProcess } from 'node:child_process'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import type { Readiness } from '../../platform/process/role.ts'
import type { LabNotice, LabRequest, ServerFaults } from '../../protocol/faults.ts'
import type { LogFields } from '../../protocol/log-messages.ts'
import { follow, launch } from './launch.ts'
import type { Output } from './output.ts'
import type { ProcessPlan } from './plan.ts'

export type Child = {
  readonly plan: ProcessPlan
  start(): void
  /** Undefined while the process is not running. Then `signal` and `send` do nothing. */
  pid(): number | undefined
  signal(signal: NodeJS.Signals): void
  send(message: LabNotice | ServerFaults): void
  /** With true, kills the process and does not restart it. With false, starts it again. */
  keepDead(isDead: boolean): void
  /**
   * Asks the process to end, and kills it if it has not ended in time.
   * @returns whether it ended by itself
   */
  stop(limitMs: number): Promise<boolean>
}

export type ChildEvents = {
  /** Called when the process reports that it is ready, or no longer ready. */
  onReadiness(name: string, readiness: Readiness): void
  onStart(name: string): void
  onEnd(name: string): void
  onLabRequest(name: string, request: LabRequest): void
  output: Output
  logger: Logger
  /** Called if the process could not start. @param reason one line that says why @returns whether to try again */
  onStartFailure(name: string, reason: string): boolean
}

/** The delay before a restart, as Docker does it: it doubles each time, and is reset once a process has run for SETTLED_MS. */
const FIRST_DELAY_MS = 100
const LONGEST_DELAY_MS = 10_000
const SETTLED_MS = 10_000

export function createChild(plan: ProcessPlan, events: ChildEvents): Child {
  let current: ChildProcess | null = null
  let timer: NodeJS.Timeout | null = null
  let stopping = false
  let isKeptDead = false
  let killedOnPurpose: ChildProcess | null = null
  let delayMs = FIRST_DELAY_MS

  const start = (): void => {
    timer = null
    const startedAt = Date.now()
    const child = launch(plan.role, plan.name, { env: plan.env })
    current = child
    events.logger.info({ child: plan.name, child_pid: child.pid }, 'started')
    child.on('message', (message: Readiness | LabRequest) => {
      if ('lab' in message) events.onLabRequest(plan.name, message)
      else events.onReadiness(plan.name, message)
    })
    events.onStart(plan.name)
    const startFailure = follow(plan.name, child, events.output)
    // 'close' instead of 'exit', because then all output of the process has been read.
    child.once('close', (code, signal) => {
      current = null
      events.onReadiness(plan.name, { ready: false, clock: 0 })
      events.onEnd(plan.name)
      if (stopping || isKeptDead) return
      if (child === killedOnPurpose) return start()
      const reason = startFailure()
      if (code === 1 && reason !== null && !events.onStartFailure(plan.name, reason)) return
      if (Date.now() - startedAt > SETTLED_MS) delayMs = FIRST_DELAY_MS
      const how: Pick<LogFields['ended unexpectedly'], 'code' | 'signal'> = signal === null ? { code } : { signal }
      events.logger.tell('warn', 'ended unexpectedly', { child: plan.name, ...how, again_in_ms: delayMs })
      timer = setTimeout(start, delayMs)
      delayMs = Math.min(delayMs * 2, LONGEST_DELAY_MS)
    })
  }
  const stop = async (limitMs: number): Promise<boolean> => {
    stopping = true
    if (timer !== null) clearTimeout(timer)
    return current === null ? true : end(plan.name, current, limitMs, events.logger)
  }
  const keepDead = (isDead: boolean): void => {
    isKeptDead = isDead
    delayMs = FIRST_DELAY_MS
    if (timer !== null) clearTimeout(timer)
    if (isDead) {
      killedOnPurpose = current
      current?.kill('SIGKILL')
    } else if (current === null && !stopping) start()
  }
  return {
    plan,
    start,
    stop,
    keepDead,
    pid: () => current?.pid,
    signal: (signal) => current?.kill(signal),
    // The callback ignores errors: the process may have died a moment ago.
    send: (message) => current?.send(message, () => {}),
  }
}

async function end(name: string, child: ChildProcess, limitMs: number, logger: Logger): Promise<boolean> {
  const closed = new Promise<true>((resolve) => child.once('close', () => resolve(true)))
  child.kill('SIGTERM')
  // A process that was paused with SIGSTOP would not receive SIGTERM otherwise.
  child.kill('SIGCONT')
  if (await isDoneWithin(closed, limitMs)) return true
  logger.error({ child: name, seconds: limitMs / 1000 }, 'did not stop in time, killing it')
  child.kill('SIGKILL')
  await closed
  return false
}
