/**
 * Floods a cluster with requests from a separate process. Its clients never slow down, whatever the answers are, until their
 * time is over. The process reports which texts were answered OK, so that the files can be checked.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Operation } from './history.ts'

export type FloodPlan = {
  /**
   * `library`: the client library with `inFlight` calls per connection. `pipeline`: plain dealer sockets that send as fast as
   * possible, and read. `mute`: the same, but they never read.
   */
  kind: 'library' | 'pipeline' | 'mute'
  broker: string
  /** The user name of the flood, with which its texts begin. */
  user: string
  channel: string
  connections: number
  /** The most unanswered requests per connection; not used for `mute`. */
  inFlight: number
  /** The length of each message, bytes. */
  bytes: number
  /** The service that is called; `publish` by default. */
  service?: 'publish' | 'history' | 'users'
  seconds: number
}

export type FloodReport = {
  sent: number
  /** The numbers of the texts that were answered OK. */
  okay: number[]
  /** Errors by code. */
  refused: Record<string, number>
  unanswered: number
}

export type Flood = {
  plan: FloodPlan
  child: ChildProcess
  /** Resolves with the report when the flood has ended. */
  done: Promise<FloodReport>
}

/** Starts a flood, which ends by itself after `seconds`. */
export function startFlood(plan: FloodPlan): Flood {
  const program = fileURLToPath(new URL('../programs/flood-main.js', import.meta.url))
  const child = fork(program, [JSON.stringify(plan)], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  return { plan, child, done: reportOf(child) }
}

async function reportOf(child: ChildProcess): Promise<FloodReport> {
  let report: FloodReport | null = null
  child.on('message', (message) => {
    report = message as FloodReport
  })
  const [code, signal] = await once(child, 'exit')
  if (report === null) throw new Error(`a flood ended without a report: code ${code}, signal ${signal}`)
  return report
}

export const textOf = (user: string, number: number): string => `${user} says ${number} `

/** The text of a message, padded to `bytes` characters. */
export const paddedText = (user: string, number: number, bytes: number): string =>
  textOf(user, number).padEnd(bytes, 'x')

/** The operations of a flood, for `assertSettled`. Many were in flight at once, so their order is unknown. */
export function operationsOf({ plan }: Flood, report: FloodReport): Operation[] {
  const okay = new Set(report.okay)
  return Array.from({ length: report.sent }, (_, number) => {
    const text = paddedText(plan.user, number, plan.bytes)
    const result = okay.has(number) ? 'ok' : 'unknown'
    return { client: text, text, invokedAt: 0, answeredAt: result === 'ok' ? 0 : null, result, error: '' }
  })
}
