/**
 * The log output as people read it: one sentence for each thing that happens. docs/logs.md shows it. All other records are for machines: they
 * are shown with `LOG_LEVEL=debug`, and always with `LOG_FORMAT=json`.
 */
import type { FaultKind } from '../../protocol/faults.ts'

export type LogRecord = Record<string, unknown>

/** What `npm start` logs when it begins to stop. From then on, servers that leave get no line. */
export const STOPPING = 'stopping: bots and console, servers, broker and proxy, ref'

/** Between two lines about replicated events, ms. */
const REPLICATED_MS = 10_000
/** The same if every server has a log of its own, as under Docker: three of them together keep that pace. */
const OWN_REPLICATED_MS = 3 * REPLICATED_MS
/** A clock that is off by less is not worth a line, ms. */
const NOTABLE_CLOCK_MS = 50
/** Longer chat lines are cut, so that they fit into 100 columns after the time and Docker's prefix. */
const CHAT_COLUMNS = 72
const MOST_SAID = 100

const FAULTS: Readonly<Record<FaultKind, string>> = {
  pause: 'is paused',
  kill: 'is killed and stays dead',
  cut: 'is cut off',
  delay: 'has a slow network',
  clock: 'has a wrong clock',
  disk: 'has a full disk',
}

type Back = { rank: number; away_ms: number; copied: number }

/** A log output has one story, which may be that of several processes. */
export class Story {
  /** For each server, the position that it has reached. */
  readonly #positions = new Map<string | null, number>()
  /** Of the newest messages: one that was sent again may have been taken by two servers. */
  readonly #said = new Set<unknown>()
  #isStalled = false
  #isStopping = false
  #events = 0
  #toldAt = Number.NEGATIVE_INFINITY

  /**
   * Tells what a record means, in no, one or several lines.
   * @param who the process that wrote it; null if the log has only one process
   * @param room the columns that the terminal has for a line
   * @returns null if the record has no place in the story; then only a warning or an error is shown, as it is
   */
  tell(record: LogRecord, who: string | null, room: number): string[] | null {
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
        return this.#isNew(record.id) ? [tellMessage(record, Math.min(room, CHAT_COLUMNS))] : []
      case 'said more':
        return [`… and ${count(Number(record.messages), 'more message')} in that second`]
      case 'replicated':
        return this.#tellReplicated(record, who)
      case 'heartbeats':
        return [tellHeartbeats(record)]
      case 'round':
      case 'round: clocks that are more than 10 s away are thrown out':
        return tellClocks(record)
      case 'round: no majority of clocks within 10 s of each other, so no correction':
        return ['most clocks are more than 10 s apart, so none is corrected']
      case 'the cluster does not answer':
        return this.#isStalled ? [] : ['no server answers']
      case 'connected to RabbitMQ':
        return [`connected to RabbitMQ ${record.version} at ${record.url}`]
      // The bots go on trying by themselves.
      case 'no answer yet, trying again':
        return []
      default:
        return Number(record.level) >= 40 ? null : []
    }
  }

  #isNew(id: unknown): boolean {
    if (this.#said.has(id)) return false
    this.#said.add(id)
    const [oldest] = this.#said
    if (this.#said.size > MOST_SAID) this.#said.delete(oldest)
    return true
  }

  /** One line for all servers, now and then. */
  #tellReplicated({ events, position, clock, time }: LogRecord, who: string | null): string[] {
    this.#positions.set(who, Number(position))
    const [first] = this.#positions.keys()
    if (who === first) this.#events += Number(events)
    const now = Number(time)
    if (now - this.#toldAt < (who === null ? OWN_REPLICATED_MS : REPLICATED_MS) || this.#events === 0) return []
    const reached = Math.min(...this.#positions.values())
    const where = this.#positions.size === 1 ? '' : ` on ${this.#positions.size} servers`
    const line = `${count(this.#events, 'event')} replicated${where}, up to position ${reached}; Lamport time ${clock}`
    this.#toldAt = now
    this.#events = 0
    this.#positions.clear()
    return [line]
  }
}

function tellView({ members, quorum, left_out, stopped, back, joined }: LogRecord): string[] {
  const rest = members as number[]
  const gone = (left_out as number[]).filter((rank) => !(stopped as number[]).includes(rank))
  const goOn = `${servers(rest)} ${rest.length === 1 ? 'goes' : 'go'} on`
  const lines: string[] = []
  if (isList(gone)) lines.push(`${servers(gone)} ${are(gone)} gone; ${goOn}`)
  if (isList(stopped)) lines.push(`${servers(stopped)} ${stopped.length === 1 ? 'has' : 'have'} stopped; ${goOn}`)
  for (const { rank, away_ms, copied } of (back ?? []) as Back[])
    lines.push(`server ${rank} is back after ${seconds(away_ms)} and has copied ${count(copied, 'event')}`)
  if (!isList(joined)) return lines
  const isFirst = joined.length === rest.length
  lines.push(
    isFirst ? `${servers(rest)} ${are(rest)} the cluster; writes need ${quorum} of them` : `${servers(joined)} joined`,
  )
  return lines
}

const isList = (value: unknown): value is number[] => Array.isArray(value) && value.length > 0
const are = (ranks: readonly number[]): string => (ranks.length === 1 ? 'is' : 'are')

/** `server 2`, or `servers 1, 2 and 4`. */
function servers(ranks: readonly number[]): string {
  if (ranks.length === 1) return `server ${ranks[0]}`
  return `servers ${ranks.slice(0, -1).join(', ')} and ${ranks.at(-1)}`
}

function tellMessage({ user, channel, to, text }: LogRecord, columns: number): string {
  if (to !== undefined) return `${user} has sent a direct message to ${to}`
  const line = `#${channel}  ${user}: ${text}`
  return line.length > columns ? `${line.slice(0, columns - 1)}…` : line
}

function tellHeartbeats({ heard, silent }: LogRecord): string {
  if (!isList(heard)) return 'no server sends heartbeats'
  return `heartbeats come from ${servers(heard)}${isList(silent) ? `, but not from ${servers(silent)}` : ''}`
}

function tellClocks({ correction_ms: corrections }: LogRecord): string[] {
  return Object.entries(corrections as Record<string, number>)
    .filter(([, ms]) => Math.abs(ms) >= NOTABLE_CLOCK_MS)
    .map(
      ([rank, ms]) =>
        `the clock of server ${rank} was ${seconds(ms)} ${ms > 0 ? 'behind' : 'ahead'} and is being corrected`,
    )
}

const count = (number: number, what: string): string =>
  `${number.toLocaleString('en')} ${what}${number === 1 ? '' : 's'}`
const seconds = (ms: number): string => `${(Math.abs(ms) / 1000).toFixed(1)} s`

const tellAudit = ({ msg, suppressed }: LogRecord): string =>
  suppressed === undefined ? String(msg) : `${msg} (${suppressed} more were not logged)`
