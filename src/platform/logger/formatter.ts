/**
 * The log output as people read it: one sentence for each thing that happens. docs/reference/logs.md shows it. A warning
 * or an error always has a sentence. The other records are for machines: they are shown with `LOG_LEVEL=debug`, and
 * always with `LOG_FORMAT=json`.
 */

import type { LogLevel, Sentence } from '../../protocol/console/summary.ts'
import { showBytes } from '../../protocol/display/files.ts'
import type { FaultKind } from '../../protocol/faults.ts'
import { describeRules } from '../../protocol/levels.ts'
import type { Cause } from '../../protocol/log-messages.ts'
import { escapeControls } from '../text/controls.ts'
import type { LogRecord, LogRecordOf } from './phrases.ts'
import { are, byMessage, count, cut, formatPlainly, isList, listed, more, saying, seconds, servers } from './phrases.ts'
import { RoutineFormatter } from './routine-formatter.ts'

/** Between two lines about replicated events, ms. */
const REPLICATED_MS = 10_000
/** A clock that is off by less is not worth a line, ms. */
const NOTABLE_CLOCK_MS = 50
/** A longer message is cut, even if the terminal has room for it. Its clock comes on top, up to MAX_COLUMNS. */
const CHAT_COLUMNS = 72
const MAX_COLUMNS = 80
/** In one second, at most this many records with the same message are logged for a process. */
const MAX_ALIKE = 10
const MAX_SAID = 100

const FAULTS: Readonly<Record<FaultKind, string>> = {
  pause: 'is paused',
  kill: 'is killed and stays dead',
  cut: 'is cut off',
  delay: 'has a slow network',
  clock: 'has a wrong clock',
  disk: 'has a full disk',
  links: 'has no direct links',
}

const CAUSES: Readonly<Record<Cause, string>> = {
  broker: 'the broker is down: no request reaches the servers',
  ref: 'ref is down, and no server can be found without it',
  servers: 'no server is running',
  majority: 'no majority: too few servers are running',
  slow: 'the servers are running, but a read has waited for 3 s',
}

/** A bare text has the level of its record. */
type Line = string | Sentence

/** A log output has one formatter, which may get the records of several processes. */
export class LogFormatter {
  readonly #routine = new RoutineFormatter()
  /** For each server, the position that it has reached. */
  readonly #positions = new Map<string, number>()
  /** Of the newest messages: one that was sent again may have been taken by two servers. */
  readonly #said = new Set<unknown>()
  /** How often each message of each process was logged in the current second. */
  readonly #alike = new Map<string, number>()
  #second = 0
  #leftOut = 0
  #isStalled = false
  #isStopping = false
  #isUnanswered = false
  /** What the first server has said about a missing ref. The others would say the same. */
  #aboutRef: string | null = null
  /** The last compaction that was logged. Each server switches to it. */
  #cut = 0
  #rules = ''
  #events = 0
  #loggedAt = Number.NEGATIVE_INFINITY

  /**
   * Formats a record as no, one or several sentences, whose control characters are escaped.
   * @param who the process that wrote it; null if the log has only one process
   * @param room the columns that the terminal has for a line
   */
  format(record: LogRecord, who: string | null, room: number): Sentence[] {
    const columns = Math.min(room, MAX_COLUMNS)
    const formatted =
      (who === null ? this.#routine.format(record, columns, who) : null) ?? this.#format(record, who, columns)
    const level = levelOf(record)
    return this.#limit(record, who, formatted).map((line) =>
      typeof line === 'string' ? { level, text: escapeControls(line) } : { ...line, text: escapeControls(line.text) },
    )
  }

  /** Sums up a flood of records of any kind. */
  #limit({ msg, time }: LogRecord, who: string | null, formatted: Line[]): Line[] {
    const lines: Line[] = []
    const second = Math.floor(Number(time) / 1000)
    if (second !== this.#second) {
      if (this.#leftOut > 0) lines.push(calm(`… and ${count(this.#leftOut, 'more line')} like those`))
      this.#second = second
      this.#leftOut = 0
      this.#alike.clear()
    }
    if (formatted.length === 0) return lines
    const alike = (this.#alike.get(`${who} ${msg}`) ?? 0) + 1
    this.#alike.set(`${who} ${msg}`, alike)
    if (alike <= MAX_ALIKE) return [...lines, ...formatted]
    this.#leftOut += formatted.length
    return lines
  }

  #format(record: LogRecord, who: string | null, columns: number): Line[] {
    // The next view tells that a server has left.
    if (record.audit !== undefined && record.audit !== 'leave') return [formatAudit(record)]
    return this.#formatKnown(record, columns, who) ?? (levelOf(record) === 'info' ? [] : [formatPlainly(record)])
  }

  readonly #formatKnown = byMessage<Line>({
    starting: (plan) => `starting ${count(plan.servers, 'server')}, ${count(plan.bots, 'bot')}, and what connects them`,
    'waiting for processes that are not ready': ({ missing }) => `still waiting for ${listed(missing.split(' '))}`,
    'Server startup complete': () => 'Server startup complete',
    'node ready': ({ http, broker, proxy, listener, management, data, next }) => [
      `ready, with its data in ${data}`,
      `the console is at ${http}`,
      `clients send requests to ${broker}, and subscribe at ${proxy}`,
      ...(listener === null ? [] : [`RabbitMQ's clients connect to ${listener}`]),
      ...(management === undefined ? [] : [`the management API is at ${management}; its port shows the console too`]),
      next,
    ],
    'in plain words': ({ lines }) => lines,
    'cluster ready': () => 'cluster ready',
    limits: ({ memory_bytes: bytes, open_files: files, stated }) => [
      bytes === null
        ? 'no limit of memory is visible; MEMORY_LIMIT can state one'
        : `the limit of memory is ${Math.floor(bytes / 2 ** 20)} MiB, from ${stated ? 'MEMORY_LIMIT' : 'the container'}`,
      ...(files === null ? [] : [`the limit of open files is ${files}`]),
    ],
    'stopping: bots and console, servers, broker and proxy, ref': () => {
      // From here on, servers that leave get no line.
      this.#isStopping = true
      return []
    },
    stopped: ({ role }) => (role === 'cluster' ? 'all processes have stopped' : []),
    // If it was a server, the next view says what that means.
    'ended unexpectedly': ({ child, signal, code }) =>
      child.startsWith('server-') ? [] : `${child} died (${signal ?? `exit code ${code}`}) and is being started again`,
    'fault begins': ({ server, fault, seconds }) => `Lab: server ${server} ${FAULTS[fault]} for ${seconds} s`,
    'fault healed': ({ server, fault }) => `Lab: the fault "${fault}" of server ${server} is healed`,
    'new view': (record) => {
      // A server that has left must not count among those that have the next events.
      this.#positions.clear()
      if (this.#isStopping) return []
      const issuer =
        record.role === 'server' ? [calm(`this server stands in for ref and issues view ${record.view}`)] : []
      return [...issuer, ...formatView(record)]
    },
    'no majority': ({ quorum, total }) => {
      this.#isStalled = true
      return this.#isStopping ? [] : `no majority: writes wait until ${quorum} of ${total} servers are there`
    },
    'a majority again': () => {
      this.#isStalled = false
      return 'there is a majority again: writes go on'
    },
    'the machine is too slow': ({ rank }) =>
      `the machine is too slow, or server ${rank} was paused or cut off: it was alive when it was left out, so time-outs grow`,
    'the usual time-outs again': () => 'the servers answer in time again, and the usual time-outs are back',
    'no direct link: sending through the proxy': (pair, _, who) =>
      formatPair(pair, who, 'have no direct link, and talk through the proxy'),
    'sending through the proxy': (pair, _, who) => formatPair(pair, who, 'talk through the proxy'),
    'the direct link is back': (pair, _, who) => formatPair(pair, who, 'talk directly again'),
    'following the log': ({ rank, log }) => `server ${rank} follows the log at ${log}`,
    said: (record, columns) => (this.#isNew(record.id) ? formatMessage(record, columns) : []),
    'said more': ({ messages }) => `… and ${more(messages)}`,
    replicated: (record, _, who) => this.#formatReplicated(record, String(who)),
    'level of rules': ({ rules }) => {
      const text = `rules: ${describeRules(rules)}`
      if (text === this.#rules) return []
      this.#rules = text
      return text
    },
    'began an erasure': ({ erasure, kind }) =>
      `erasure ${erasure} has begun: no read returns the lines of that ${kind}`,
    'switched to a cut': ({ cut, position, bytes }) => {
      if (cut <= this.#cut) return []
      this.#cut = cut
      return `compaction ${cut} is agreed: the files keep ${showBytes(bytes)} up to position ${position}`
    },
    'rebased on a cut': ({ rank, cut, position }) =>
      `server ${rank} was too far behind, and has installed the snapshot of compaction ${cut} at position ${position}`,
    'clean after an erasure': ({ rank, cut }) =>
      `server ${rank} has no trace left of what compaction ${cut} has erased`,
    heartbeats: formatHeartbeats,
    round: formatClocks,
    'round: clocks that are more than 10 s away are thrown out': formatClocks,
    'round: no majority of clocks within 10 s of each other, so no correction': ({ silent }) =>
      isList(silent)
        ? `no clock is corrected in this round: ${servers(silent)} did not tell the time`
        : 'most clocks are more than 10 s apart, so none is corrected',
    "the system's clock was set": ({ by_ms }) =>
      `the system's clock was set ${by_ms < 0 ? 'back' : 'forward'} by ${span(by_ms)}`,
    'ref is down': (record) => this.#formatRefState(formatRefDown(record)),
    'ref is back': ({ away_ms }) => this.#formatRefState(null, `ref is back after ${seconds(away_ms)}`),
    'ref does not answer': () => 'ref does not answer: it is stuck, or this server is cut off',
    'ref answers again': () => 'ref answers this server again',
    'the order stands still': ({ silent }) => {
      const cause = isList(silent) ? `, which waits for ${servers(silent)}` : ''
      return this.#isStopping ? [] : `the order stands still on this server${cause}`
    },
    'the order goes on': ({ stalled_ms }) => `the order goes on after ${seconds(stalled_ms)}`,
    'no worker': ({ backEnd }) => {
      if (backEnd !== 'servers') return `no worker for ${backEnd} is connected: its requests fail`
      return this.#isStalled ? [] : 'no server is connected to the broker: requests fail'
    },
    'the cluster does not answer': ({ cause = 'slow' }) => {
      const isKnown = cause === 'ref' ? this.#aboutRef !== null : cause !== 'broker' && this.#isStalled
      if (isKnown || this.#isStopping) return []
      this.#isUnanswered = true
      return CAUSES[cause]
    },
    'the cluster answers': (_, __, who) => {
      const wasUnanswered = this.#isUnanswered
      this.#isUnanswered = false
      if (wasUnanswered) return 'the cluster answers again'
      return who === null ? 'the cluster answers' : []
    },
    'connected to RabbitMQ': ({ version, url }) => `connected to RabbitMQ ${version} at ${url}`,
    'the listener is active': ({ term, queues }) =>
      `this listener is active in term ${term}, with ${count(queues, 'queue')}`,
    'the listener stands by': ({ address }) => `this listener stands by, and passes its clients on to ${address}`,
    'the term has ended': ({ term, why }) => (this.#isStopping ? [] : `term ${term} has ended: ${why}`),
    // The bots go on trying by themselves.
    'no answer yet, trying again': () => [],
    // Ordinary records that end a warning, or explain a wait.
    'the disk has room again': formatPlainly,
    '… works again': formatPlainly,
    '…; waiting for it to end': formatPlainly,
  })

  #formatRefState(trouble: string | null, line = trouble ?? ''): string[] {
    const isNews = trouble !== this.#aboutRef
    this.#aboutRef = trouble
    return isNews && !this.#isStopping ? [line] : []
  }

  #isNew(id: unknown): boolean {
    if (this.#said.has(id)) return false
    this.#said.add(id)
    const [oldest] = this.#said
    if (this.#said.size > MAX_SAID) this.#said.delete(oldest)
    return true
  }

  /** One line for all servers, now and then. */
  #formatReplicated({ events, position, clock, time }: LogRecordOf<'replicated'>, who: string): string[] {
    this.#positions.set(who, position)
    const [first] = this.#positions.keys()
    if (who === first) this.#events += events
    if (time - this.#loggedAt < REPLICATED_MS || this.#events === 0) return []
    const reached = Math.min(...this.#positions.values())
    const where = this.#positions.size === 1 ? '' : ` on ${this.#positions.size} servers`
    const line = `${count(this.#events, 'event')} replicated${where}, up to position ${reached}; Lamport time ${clock}`
    this.#loggedAt = time
    this.#events = 0
    this.#positions.clear()
    return [line]
  }
}

/** pino's levels are 30, 40, 50, and 60 for fatal errors. */
export const levelOf = ({ level }: LogRecord): LogLevel =>
  Number(level) >= 50 ? 'error' : Number(level) >= 40 ? 'warn' : 'info'

const calm = (text: string): Sentence => ({ level: 'info', text })
const span = (ms: number): string => (Math.abs(ms) < 1000 ? `${Math.abs(ms)} ms` : seconds(ms))

/** Both servers write such a record. In a log of several processes, the lower rank speaks for both. */
function formatPair(
  { rank, other }: LogRecordOf<'sending through the proxy'>,
  who: string | null,
  what: string,
): string[] {
  return who !== null && rank > other ? [] : [`${servers([rank, other].sort((a, b) => a - b))} ${what}`]
}

/** Only the loss of a server is a warning, whatever else has changed with it. */
function formatView({ members, quorum, left_out, stopped, back, joined, restarted }: LogRecordOf<'new view'>): Line[] {
  if (restarted === true || (isList(joined) && joined.length === members.length))
    return [calm(`${servers(members)} ${are(members)} the cluster; writes need ${quorum} of them`)]
  const gone = left_out.filter((rank) => !stopped.includes(rank))
  const goOn = `${servers(members)} ${members.length === 1 ? 'goes' : 'go'} on`
  const lines: string[] = []
  if (isList(stopped)) lines.push(`${servers(stopped)} ${stopped.length === 1 ? 'has' : 'have'} stopped; ${goOn}`)
  for (const { rank, away_ms, copied } of back)
    lines.push(`server ${rank} is back after ${seconds(away_ms)} and has copied ${count(copied, 'event')}`)
  if (isList(joined)) lines.push(`${servers(joined)} joined`)
  return [...(isList(gone) ? [`${servers(gone)} ${are(gone)} gone; ${goOn}`] : []), ...lines.map(calm)]
}

/** A server that is still starting knows no other servers, silent or not. */
function formatRefDown({ ref, silent }: LogRecordOf<'ref is down'>): string {
  if (silent === undefined) return `ref is down: this server needs it to start (${ref})`
  return 'ref is down: the servers go on, but no new one can join'
}

function formatMessage({ user, channel, to, text, event_clock }: LogRecordOf<'said'>, columns: number): string {
  const clock = event_clock === undefined ? '' : `clock ${event_clock}  `
  const line = to === undefined ? `#${channel}  ${user}${saying(text)}` : `${user} has sent a direct message to ${to}`
  return cut(`${clock}${line}`, Math.min(columns, clock.length + CHAT_COLUMNS))
}

function formatHeartbeats({ heard, silent }: LogRecordOf<'heartbeats'>): string {
  if (!isList(heard)) return 'no server sends heartbeats'
  return `heartbeats come from ${servers(heard)}${isList(silent) ? `, but not from ${servers(silent)}` : ''}`
}

/** A correction that only overrules a jump of the machine's clock gets no line, because the server's time was right. */
function formatClocks({ offset_ms, correction_ms }: LogRecordOf<'round'>): string[] {
  const isNotable = (ms: number | null | undefined): ms is number => Math.abs(ms ?? 0) >= NOTABLE_CLOCK_MS
  return Object.entries(offset_ms).flatMap(([rank, ms]) => {
    if (!isNotable(ms) || !isNotable(correction_ms[rank])) return []
    return `the clock of server ${rank} was ${seconds(ms)} ${ms > 0 ? 'ahead' : 'behind'} and is being corrected`
  })
}

const formatAudit = ({ msg, suppressed }: LogRecord): string =>
  suppressed === undefined ? String(msg) : `${msg} (${suppressed} more were not logged)`
