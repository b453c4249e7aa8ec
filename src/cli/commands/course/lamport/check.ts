/**
 * Checks Lamport's rule in the log records of all processes of a run, as `LOG_LEVEL=debug` writes them
 * (platform/logger/message-log.ts). Takes records and returns a report, without side effects.
 *
 * The conditions:
 * 1. After a process has received a message, its clock is at least the clock that the message carried.
 * 2. Some process sent this message over this link with exactly that clock.
 * 3. At each send, a process's clock is higher than ever before, because sending adds 1.
 * 4. Every record of level info or higher has the clock of its process.
 * 5. On every link in REQUIRED, a minimum number of messages was checked, so that an empty log does not pass.
 *
 * Limits: messages from programs that do not write such a log (tools, clients in other languages) are checked only at the
 * receiver. The clock of a client that is more than LIMITS.clockLead ahead is not adopted, which is correct. A message that
 * was sent but never received counts as lost, which violates nothing.
 */

import type { LogRecord } from '../../../../platform/logger/phrases.ts'
import { LIMITS } from '../../../../protocol/limits.ts'
import type { Passages } from '../../../../protocol/log-messages.ts'
import { isCount } from '../../../../protocol/replica.ts'

export type LinkReport = {
  link: string
  /** Messages that were received and found in the log of their sender. */
  checked: number
  /** Messages that were received from programs that do not write such a log. */
  outside: number
  /** Messages that were sent but never received. */
  lost: number
}
export type LamportReport = { processes: number; checked: number; links: LinkReport[]; violations: string[] }

/** The links on which a cluster with bots sends messages all the time. */
export const REQUIRED: readonly string[] = [
  ...['client>broker', 'broker>server', 'server>broker', 'broker>client'],
  ...['server>server ack', 'server>server events', 'server>ref', 'ref>server', 'server>proxy', 'proxy>client'],
]
/** Links whose sender may be a program that does not write such a log. */
const OUTSIDE = /^(client|tool|worker|publisher)>/

type Process = { name: string; clock: number; unstamped: number }
type Received = { by: string; link: string; message: string; carried: number; clock: number }

const INFO = 30

export class LamportChecker {
  readonly #least: number
  readonly #processes = new Map<string, Process>()
  /** How many processes have started, by source, name and process id: ids are used again. */
  readonly #runs = new Map<string, number>()
  /** By link and message: the clocks with which the message was sent, and for each, whether it was received. */
  readonly #sent = new Map<string, Map<number, boolean>>()
  readonly #received: Received[] = []
  readonly #violations: string[] = []

  /** @param least how many messages of each required link must have been checked */
  constructor(least: number) {
    this.#least = least
  }

  /** @param source the file or container that the record comes from; distinguishes processes with equal names */
  take(source: string, record: LogRecord): void {
    const process = this.#processOf(source, record)
    const { level, pid, msg } = record
    const { link, message, carried, clock }: { [Name in keyof Passages['received']]?: unknown } = record
    if (!isCount(clock)) {
      // Only records with a process id come from a logger. Other lines of JSON need no clock.
      // A node has no clock besides those of its roles.
      if (Number(level) >= INFO && typeof pid === 'number' && record.role !== 'node') process.unstamped++
      return
    }
    if (typeof link !== 'string' || typeof message !== 'string') return
    if (msg === ('sent' satisfies keyof Passages)) this.#takeSent(process, link, message, clock)
    else if (msg === ('received' satisfies keyof Passages) && isCount(carried))
      this.#takeReceived(process, { by: process.name, link, message, carried, clock })
  }

  #processOf(source: string, record: LogRecord): Process {
    const name = String(record.process ?? (source === '' ? record.role : source))
    const place = `${source} ${name} ${String(record.pid)}`
    if (typeof record.run === 'string') this.#runs.set(place, (this.#runs.get(place) ?? 0) + 1)
    const key = `${place} ${this.#runs.get(place) ?? 0}`
    let process = this.#processes.get(key)
    if (process === undefined) {
      process = { name, clock: 0, unstamped: 0 }
      this.#processes.set(key, process)
    }
    return process
  }

  #takeSent(process: Process, link: string, message: string, clock: number): void {
    const { name, clock: before } = process
    if (clock <= before)
      this.#violations.push(
        `${name} sent ${link} ${message} with clock ${clock}, although its clock had been ${before}`,
      )
    process.clock = Math.max(before, clock)
    const key = `${link} ${message}`
    const clocks = this.#sent.get(key) ?? new Map<number, boolean>()
    if (!clocks.has(clock)) clocks.set(clock, false)
    this.#sent.set(key, clocks)
  }

  #takeReceived(process: Process, one: Received): void {
    const { by, link, message, carried, clock } = one
    this.#received.push(one)
    process.clock = Math.max(process.clock, clock)
    const isDisbelieved = OUTSIDE.test(link) && carried - clock > LIMITS.clockLead
    if (clock < carried && !isDisbelieved)
      this.#violations.push(
        `${by} received ${link} ${message} with clock ${carried}, but its own clock was ${clock} afterwards`,
      )
  }

  report(): LamportReport {
    const links = new Map<string, LinkReport>()
    const violations = [...this.#violations]
    for (const one of this.#received) this.#match(links, violations, one)
    for (const [key, clocks] of this.#sent)
      for (const arrived of clocks.values()) if (!arrived) linkIn(links, key.slice(0, key.lastIndexOf(' '))).lost++
    for (const { name, unstamped } of this.#processes.values())
      if (unstamped > 0) violations.push(`${name} wrote ${unstamped} records without a clock`)
    for (const link of REQUIRED) {
      const { checked } = linkIn(links, link)
      if (checked < this.#least)
        violations.push(`${link}: only ${checked} messages were checked, at least ${this.#least} are required`)
    }
    const all = [...links.values()].sort((a, b) => (a.link < b.link ? -1 : 1))
    const checked = all.reduce((sum, one) => sum + one.checked, 0)
    return { processes: this.#processes.size, checked, links: all, violations }
  }

  /** Looks for the sender of a message that was received. */
  #match(links: Map<string, LinkReport>, violations: string[], one: Received): void {
    const { by, link, message, carried } = one
    const clocks = this.#sent.get(`${link} ${message}`)
    const what = `${by} received ${link} ${message} with clock ${carried}`
    if (clocks?.has(carried)) {
      clocks.set(carried, true)
      linkIn(links, link).checked++
    } else if (clocks !== undefined)
      violations.push(`${what}, but it was sent with clock ${[...clocks.keys()].join(', ')}`)
    else if (OUTSIDE.test(link)) linkIn(links, link).outside++
    else violations.push(`${what}, but no process in these logs sent it`)
  }
}

function linkIn(links: Map<string, LinkReport>, link: string): LinkReport {
  let report = links.get(link)
  if (report === undefined) {
    report = { link, checked: 0, outside: 0, lost: 0 }
    links.set(link, report)
  }
  return report
}
