/**
 * The log output as people read it: one sentence for each thing that happens. docs/logs.md shows it. A warning or an
 * error always has a sentence. The other records are for machines: they are shown with `LOG_LEVEL=debug`, and always
 * with `LOG_FORMAT=json`.
 */

import type { LogLevel, Sentence } from '../../protocol/console/summary.ts'
import type { FaultKind } from '../../protocol/faults.ts'
import { OwnStory } from './own-story.ts'
import {
  are,
  count,
  cut,
  escapeControls,
  isList,
  type LogRecord,
  listed,
  seconds,
  servers,
  tellPlainly,
} from './phrases.ts'

export type { LogRecord }

/** What `npm start` logs when it begins to stop. From then on, servers that leave get no line. */
export const STOPPING = 'stopping: bots and console, servers, broker and proxy, ref'

/** Between two lines about replicated events, ms. */
const REPLICATED_MS = 10_000
/** A clock that is off by less is not worth a line, ms. */
const NOTABLE_CLOCK_MS = 50
/** A longer message is cut, even if the terminal has room for it. Its clock comes on top, up to MOST_COLUMNS. */
const CHAT_COLUMNS = 72
const MOST_COLUMNS = 80
/** In one second, at most so many records with the same message are told for a process. */
const MOST_ALIKE = 10
const MOST_SAID = 100

const FAULTS: Readonly<Record<FaultKind, string>> = {
  pause: 'is paused',
  kill: 'is killed and stays dead',
  cut: 'is cut off',
  delay: 'has a slow network',
  clock: 'has a wrong clock',
  disk: 'has a full disk',
}

/** Why the cluster does not answer the console. */
const CAUSES = {
  broker: 'the broker is down: no request reaches the servers',
  ref: 'ref is down: requests may have to wait until it is back',
  servers: 'no server is running',
  majority: 'no majority: too few servers are running',
  slow: 'the servers are running, but a read has waited for 3 s',
} as const

export type Cause = keyof typeof CAUSES

/** Ordinary records that end a warning, or explain a wait. */
const WORTH_TELLING = /^the disk has room again$| works again$|; waiting for it to end$/

type Back = { rank: number; away_ms: number; copied: number }
/** A bare text has the level of its record. */
type Line = string | Sentence

/** A log output has one story, which may be that of several processes. */
export class Story {
  readonly #own = new OwnStory()
  /** For each server, the position that it has reached. */
  readonly #positions = new Map<string, number>()
  /** Of the newest messages: one that was sent again may have been taken by two servers. */
  readonly #said = new Set<unknown>()
  /** How often each message of each process was told in the current second. */
  readonly #alike = new Map<string, number>()
  #second = 0
  #leftOut = 0
  #isStalled = false
  #isStopping = false
  #isUnanswered = false
  /** What the first server has said about a missing ref. The others would say the same. */
  #aboutRef: string | null = null
  #events = 0
  #toldAt = Number.NEGATIVE_INFINITY

  /**
   * Tells what a record means, in no, one or several sentences, whose control characters are escaped.
   * @param who the process that wrote it; null if the log has only one process
   * @param room the columns that the terminal has for a line
   */
  tell(record: LogRecord, who: string | null, room: number): Sentence[] {
    const columns = Math.min(room, MOST_COLUMNS)
    const told = (who === null ? this.#own.tell(record, columns) : null) ?? this.#tell(record, who, columns)
    const level = levelOf(record)
    return this.#limit(record, who, told).map((line) =>
      typeof line === 'string' ? { level, text: escapeControls(line) } : { ...line, text: escapeControls(line.text) },
    )
  }

  /** Sums up a flood of records of any kind. */
  #limit({ msg, time }: LogRecord, who: string | null, told: Line[]): Line[] {
    const lines: Line[] = []
    const second = Math.floor(Number(time) / 1000)
    if (second !== this.#second) {
      if (this.#leftOut > 0) lines.push(calm(`… and ${count(this.#leftOut, 'more line')} like those`))
      this.#second = second
      this.#leftOut = 0
      this.#alike.clear()
    }
    if (told.length === 0) return lines
    const alike = (this.#alike.get(`${who} ${msg}`) ?? 0) + 1
    this.#alike.set(`${who} ${msg}`, alike)
    if (alike <= MOST_ALIKE) return [...lines, ...told]
    this.#leftOut += told.length
    return lines
  }

  #tell(record: LogRecord, who: string | null, columns: number): Line[] {
    // The next view tells that a server has left.
    if (record.audit !== undefined && record.audit !== 'leave') return [tellAudit(record)]
    switch (record.msg) {
      case 'starting':
        return [
          `starting ${count(Number(record.servers), 'server')}, ${count(Number(record.bots), 'bot')}, and what connects them`,
        ]
      case 'cluster ready':
        return ['cluster ready']
      case STOPPING:
        this.#isStopping = true
        return []
      case 'stopped':
        return record.role === 'cluster' ? ['all processes have stopped'] : []
      case 'ended unexpectedly':
        // If it was a server, ref says what that means.
        if (String(record.child).startsWith('server-')) return []
        return [`${record.child} died (${record.signal ?? `exit code ${record.code}`}) and is being started again`]
      case 'fault begins':
        return [`Lab: server ${record.server} ${FAULTS[record.fault as FaultKind]} for ${record.seconds} s`]
      case 'fault healed':
        return [`Lab: the fault "${record.fault}" of server ${record.server} is healed`]
      case 'new view':
        // A server that has left must not count among those that have the next events.
        this.#positions.clear()
        return this.#isStopping ? [] : tellView(record)
      case 'no majority':
        this.#isStalled = true
        if (this.#isStopping) return []
        return [`no majority: writes wait until ${record.quorum} of ${record.total} servers are there`]
      case 'a majority again':
        this.#isStalled = false
        return ['there is a majority again: writes go on']
      case 'following the log':
        return [`server ${record.rank} follows the log at ${record.log}`]
      case 'said':
        return this.#isNew(record.id) ? [tellMessage(record, columns)] : []
      case 'said more':
        return [`… and ${count(Number(record.messages), 'more message')} in that second`]
      case 'replicated':
        return this.#tellReplicated(record, String(who))
      case 'heartbeats':
        return [tellHeartbeats(record)]
      case 'round':
      case 'round: clocks that are more than 10 s away are thrown out':
        return tellClocks(record)
      case 'round: no majority of clocks within 10 s of each other, so no correction':
        return isList(record.silent)
          ? [`no clock is corrected in this round: ${servers(record.silent)} did not tell the time`]
          : ['most clocks are more than 10 s apart, so none is corrected']
      case "the system's clock was set":
        return [`the system's clock was set ${Number(record.by_ms) < 0 ? 'back' : 'forward'} by ${span(record.by_ms)}`]
      case 'waiting for processes that are not ready':
        return [`still waiting for ${listed(String(record.missing).split(' '))}`]
      case 'ref is down':
        return this.#tellOfRef(tellRefDown(record))
      case 'ref is back':
        return this.#tellOfRef(null, `ref is back after ${seconds(Number(record.away_ms))}`)
      case 'ref does not answer':
        return ['ref does not answer: it is stuck, or this server is cut off']
      case 'ref answers again':
        return ['ref answers this server again']
      case 'no worker':
        return this.#tellNoWorker(record)
      case 'the cluster does not answer':
        return this.#tellOutage(record.cause as Cause | undefined)
      case 'the cluster answers': {
        const wasUnanswered = this.#isUnanswered
        this.#isUnanswered = false
        if (wasUnanswered) return ['the cluster answers again']
        return who === null ? ['the cluster answers'] : []
      }
      case 'connected to RabbitMQ':
        return [`connected to RabbitMQ ${record.version} at ${record.url}`]
      // The bots go on trying by themselves.
      case 'no answer yet, trying again':
        return []
      default:
        return levelOf(record) !== 'info' || WORTH_TELLING.test(String(record.msg)) ? [tellPlainly(record)] : []
    }
  }

  #tellOfRef(trouble: string | null, line = trouble ?? ''): string[] {
    const isNews = trouble !== this.#aboutRef
    this.#aboutRef = trouble
    return isNews && !this.#isStopping ? [line] : []
  }

  #tellNoWorker({ backEnd }: LogRecord): string[] {
    if (backEnd !== 'servers') return [`no worker for ${backEnd} is connected: its requests fail`]
    return this.#isStalled ? [] : ['no server is connected to the broker: requests fail']
  }

  #tellOutage(cause: Cause | undefined): string[] {
    const isKnown = cause === 'ref' ? this.#aboutRef !== null : cause !== 'broker' && this.#isStalled
    if (isKnown || this.#isStopping) return []
    this.#isUnanswered = true
    return [CAUSES[cause ?? 'slow']]
  }

  #isNew(id: unknown): boolean {
    if (this.#said.has(id)) return false
    this.#said.add(id)
    const [oldest] = this.#said
    if (this.#said.size > MOST_SAID) this.#said.delete(oldest)
    return true
  }

  /** One line for all servers, now and then. */
  #tellReplicated({ events, position, clock, time }: LogRecord, who: string): string[] {
    this.#positions.set(who, Number(position))
    const [first] = this.#positions.keys()
    if (who === first) this.#events += Number(events)
    const now = Number(time)
    if (now - this.#toldAt < REPLICATED_MS || this.#events === 0) return []
    const reached = Math.min(...this.#positions.values())
    const where = this.#positions.size === 1 ? '' : ` on ${this.#positions.size} servers`
    const line = `${count(this.#events, 'event')} replicated${where}, up to position ${reached}; Lamport time ${clock}`
    this.#toldAt = now
    this.#events = 0
    this.#positions.clear()
    return [line]
  }
}

/** pino's levels are 30, 40, 50, and 60 for fatal errors. */
export const levelOf = ({ level }: LogRecord): LogLevel =>
  Number(level) >= 50 ? 'error' : Number(level) >= 40 ? 'warn' : 'info'

const calm = (text: string): Sentence => ({ level: 'info', text })
const span = (ms: unknown): string => (Math.abs(Number(ms)) < 1000 ? `${Math.abs(Number(ms))} ms` : seconds(Number(ms)))

/** Only the loss of a server is a warning, whatever else has changed with it. */
function tellView({ members, quorum, left_out, stopped, back, joined, restarted }: LogRecord): Line[] {
  if (!isList(members)) return []
  if (restarted === true || (isList(joined) && joined.length === members.length))
    return [calm(`${servers(members)} ${are(members)} the cluster; writes need ${quorum} of them`)]
  const gone = (left_out as number[]).filter((rank) => !(stopped as number[]).includes(rank))
  const goOn = `${servers(members)} ${members.length === 1 ? 'goes' : 'go'} on`
  const lines: string[] = []
  if (isList(stopped)) lines.push(`${servers(stopped)} ${stopped.length === 1 ? 'has' : 'have'} stopped; ${goOn}`)
  for (const { rank, away_ms, copied } of (back ?? []) as Back[])
    lines.push(`server ${rank} is back after ${seconds(away_ms)} and has copied ${count(copied, 'event')}`)
  if (isList(joined)) lines.push(`${servers(joined)} joined`)
  return [...(isList(gone) ? [`${servers(gone)} ${are(gone)} gone; ${goOn}`] : []), ...lines.map(calm)]
}

/** A server that is still starting knows no other servers, silent or not. */
function tellRefDown({ ref, silent }: LogRecord): string {
  if (silent === undefined) return `ref is down: no server can start without it (${ref})`
  if (isList(silent)) return `ref is down: nothing is ordered, as ${servers(silent)} ${are(silent)} gone too`
  return 'ref is down: the servers go on, but none can join or leave'
}

function tellMessage({ user, channel, to, text, event_clock }: LogRecord, columns: number): string {
  const clock = event_clock === undefined ? '' : `clock ${event_clock}  `
  const line = to === undefined ? `#${channel}  ${user}: ${text}` : `${user} has sent a direct message to ${to}`
  return cut(`${clock}${line}`, Math.min(columns, clock.length + CHAT_COLUMNS))
}

function tellHeartbeats({ heard, silent }: LogRecord): string {
  if (!isList(heard)) return 'no server sends heartbeats'
  return `heartbeats come from ${servers(heard)}${isList(silent) ? `, but not from ${servers(silent)}` : ''}`
}

function tellClocks({ correction_ms: corrections = {} }: LogRecord): string[] {
  return Object.entries(corrections as Record<string, number>)
    .filter(([, ms]) => Math.abs(ms) >= NOTABLE_CLOCK_MS)
    .map(
      ([rank, ms]) =>
        `the clock of server ${rank} was ${seconds(ms)} ${ms > 0 ? 'behind' : 'ahead'} and is being corrected`,
    )
}

const tellAudit = ({ msg, suppressed }: LogRecord): string =>
  suppressed === undefined ? String(msg) : `${msg} (${suppressed} more were not logged)`
