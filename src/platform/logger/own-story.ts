/**
 * The sentences about the routine work of one process. They are shown if the process has a log of its own, as in a
 * container. The common log of `npm start` leaves them out.
 */
import { count, cut, isList, type LogRecord, listed, servers } from './phrases.ts'

/** Counts are summed up for this long, ms. */
const SUM_MS = 15_000
/** Counts that come after a pause of this length are told at once, ms. */
const PAUSE_MS = 7000
/** So many origins fit into one line. */
const ORIGINS_A_LINE = 3

type Counts = Map<string, number>

export class OwnStory {
  /** The counts that have not been told. A process has only one kind of them. */
  readonly #counts: Counts = new Map()
  #countedAt = Number.NEGATIVE_INFINITY
  #isStopping = false
  #coordinator: unknown
  #user: unknown
  /** The channel on which a bot has last heard itself. */
  #echoedOn: unknown

  /** @param room the columns for a line @returns null if the record is not about routine work */
  tell(record: LogRecord, room: number): string[] | null {
    switch (record.msg) {
      case 'stopping':
        this.#isStopping = true
        return [`stopping (${record.reason})`]
      case 'taking heartbeats':
        return [`listening for heartbeats at ${record.endpoint}`]
      case 'taking requests':
        return [`listening for clients at ${record.endpoint}`]
      case 'taking workers':
        return [`listening for ${workersOf(record.backEnd)} at ${record.endpoint}`]
      case 'a worker connected':
      case 'a worker disconnected':
        return this.#isStopping ? [] : [tellWorkers(record)]
      case 'requests':
        return this.#isDue(record, record, REQUESTS) ? [tellRequests(this.#take())] : []
      case 'forwarding':
        return [`listening for servers at ${record.publishers}`, `listening for subscribers at ${record.subscribers}`]
      case 'publications':
        return this.#isDue(record, record, PUBLICATIONS) ? tellPublications(this.#take(), record.topics) : []
      case 'listening; waiting for a server to answer':
        return [`listening for HTTP at ${record.host}:${record.port}`]
      case 'took calls':
        return this.#isDue(record, record, ['calls']) ? [`took ${count(this.#take().get('calls'), 'call')}`] : []
      default:
        return this.#tellServer(record) ?? this.#tellBot(record, room)
    }
  }

  #tellServer(record: LogRecord): string[] | null {
    const { msg, rank, position } = record
    switch (msg) {
      case 'waiting for ref':
        return [`waiting for an answer from ref at ${record.ref}`]
      case 'installed view':
        return isList(record.members) ? [`view ${record.view} has ${servers(record.members)}${as(record.origin)}`] : []
      case 'view without this server':
        return [`view ${record.view} does not have this server, which catches up to join`]
      case 'new coordinator':
        if (record.coordinator === this.#coordinator) return []
        this.#coordinator = record.coordinator
        return [`server ${record.coordinator} coordinates the clocks`]
      case 'replicated': {
        // A busy server tells these with its next heartbeat.
        const origins = (record.origins ?? {}) as LogRecord
        const isAfterPause = Number(record.time) - this.#countedAt > PAUSE_MS
        this.#add(record, origins, Object.keys(origins))
        return isAfterPause || this.#isStopping ? tellOrigins(this.#take()) : []
      }
      case 'heartbeat': {
        const fate = record.answered === false ? '; ref does not answer' : ''
        const line = `heartbeat to ref: rank ${rank}, clock ${record.clock}, position ${position}${fate}`
        return [...tellOrigins(this.#take()), line]
      }
      case 'stopped':
        return [...tellOrigins(this.#take()), `stopped at position ${position}`]
      default:
        return String(msg).endsWith(' is loaded') ? [`server ${rank}: ${msg}, up to position ${position}`] : null
    }
  }

  #tellBot(record: LogRecord, room: number): string[] | null {
    const { user, channel, text } = record
    switch (record.msg) {
      case 'logged in':
        this.#user = user
        return [`logged in as ${user}`]
      case 'subscribed':
        return [record.topic === this.#user ? 'subscribed to its direct messages' : `subscribed to #${record.topic}`]
      case 'created a channel':
        return [`created #${channel}`]
      case 'sent a message':
        this.#user = user
        return [cut(`sent to #${channel}: ${text}`, room)]
      case 'sent further messages in that second':
        return [`… and sent ${count(record.messages, 'more message')} in that second`]
      case 'sent a direct message':
        return [cut(`sent a direct message to ${record.to}`, room)]
      case 'received':
        // A bot hears what it has just sent. The first such message on a channel shows that it comes back.
        if (user === this.#user) {
          if (channel === this.#echoedOn) return []
          this.#echoedOn = channel
        }
        return [cut(`heard ${user} on #${channel}: ${text}`, room)]
      case 'received a direct message':
        return [cut(`heard a direct message from ${user}`, room)]
      case 'received further messages in that second':
        return [`… and heard ${count(record.messages, 'more message')} in that second`]
      case 'played':
        return [cut(`played ${record.title} by ${record.artist}`, room)]
      case 'no answer yet, trying again':
        return [
          `${record.service} has to wait: ${String(record.description).replace(/[;,] try again$/, '')}; trying again`,
        ]
      default:
        return null
    }
  }

  /** Adds counts. The periods follow the clock, so that the console finds the same sums in every reading. */
  #isDue(record: LogRecord, counts: LogRecord, names: readonly string[]): boolean {
    const [before, now] = [this.#countedAt, Number(record.time)]
    this.#add(record, counts, names)
    return this.#isStopping || now - before > PAUSE_MS || Math.floor(now / SUM_MS) !== Math.floor(before / SUM_MS)
  }

  #add({ time }: LogRecord, counts: LogRecord, names: readonly string[]): void {
    for (const name of names) this.#counts.set(name, (this.#counts.get(name) ?? 0) + Number(counts[name] ?? 0))
    this.#countedAt = Number(time)
  }

  #take(): Counts {
    const taken = new Map(this.#counts)
    this.#counts.clear()
    return taken
  }
}

const REQUESTS = ['requests', 'replies', 'redispatched', 'refused']
const PUBLICATIONS = ['publications', 'subscriptions']

const as = (origin: unknown): string => (typeof origin === 'string' ? `; this one writes as ${origin}` : '')
const workersOf = (backEnd: unknown): string => (backEnd === 'servers' ? 'servers' : `workers for ${backEnd}`)

function tellWorkers({ msg, backEnd, workers }: LogRecord): string {
  const who = backEnd === 'servers' ? 'a server' : `a worker for ${backEnd}`
  const verb = msg === 'a worker connected' ? 'has connected' : 'has disconnected'
  return `${who} ${verb}; ${workers === 0 ? 'none' : workers} ${Number(workers) > 1 ? 'take' : 'takes'} requests`
}

function tellRequests(counts: Counts): string {
  const [requests, replies, again, refused] = REQUESTS.map((name) => counts.get(name))
  const line = `passed on ${count(requests, 'request')} and ${count(replies, 'reply', 'replies')}`
  return `${line}${again ? `; sent ${again} again` : ''}${refused ? `; gave up on ${refused}` : ''}`
}

function tellPublications(counts: Counts, topics: unknown): string[] {
  const parts = PUBLICATIONS.filter((name) => counts.get(name)).map((name) =>
    count(counts.get(name), name.slice(0, -1)),
  )
  return parts.length === 0 ? [] : [`passed on ${listed(parts)}; ${count(topics, 'topic')} in use`]
}

function tellOrigins(counts: Counts): string[] {
  const origins = [...counts.keys()].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
  const lines: string[] = []
  while (origins.length > 0) {
    const some = origins.splice(0, ORIGINS_A_LINE)
    const events = some.reduce((sum, origin) => sum + counts.get(origin)!, 0)
    lines.push(`replicated ${count(events, 'event')} from ${some.join(', ')}`)
  }
  return lines
}
