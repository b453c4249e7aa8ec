/**
 * The sentences about the routine work of one process. They are shown if the process has a log of its own, as in a
 * container. The common log of `npm start` leaves them out.
 */
import { showBytes } from '../../protocol/display/files.ts'
import { withoutTryAgain } from '../../protocol/errors.ts'
import { byMessage, count, cut, type LogRecordOf, listed, more, saying, seconds, servers } from './phrases.ts'

/** Counts are summed up for this long, ms. */
const SUM_MS = 15_000
/** Counts that come after a pause of this length are logged at once, ms. */
const PAUSE_MS = 7000
/** The number of origins that fit into one line. */
const ORIGINS_A_LINE = 3

type Counts = Map<string, number>

export class RoutineFormatter {
  /** The counts that have not been logged. A process has only one kind of them. */
  readonly #counts: Counts = new Map()
  #countedAt = Number.NEGATIVE_INFINITY
  #isStopping = false
  #coordinator: number | undefined
  #user: unknown
  /** The channel on which a bot has last heard itself. */
  #echoedOn: unknown

  /** @returns null if the record is not about routine work */
  readonly format = byMessage<string>({
    stopping: ({ reason }) => {
      this.#isStopping = true
      return `stopping (${reason})`
    },
    'taking heartbeats': ({ endpoint }) => listening('heartbeats', endpoint),
    'taking requests': ({ endpoint }) => listening('clients', endpoint),
    'taking workers': ({ backEnd, endpoint }) => listening(workersOf(backEnd), endpoint),
    'a worker connected': (record) => (this.#isStopping ? [] : formatWorkers(record, 'has connected')),
    'a worker disconnected': (record) => (this.#isStopping ? [] : formatWorkers(record, 'has disconnected')),
    requests: (record) => (this.#isDue(record, REQUESTS) ? formatRequests(this.#take()) : []),
    forwarding: (at) => [listening('servers', at.publishers), listening('subscribers', at.subscribers)],
    publications: (record) =>
      this.#isDue(record, PUBLICATIONS) ? formatPublications(this.#take(), record.topics) : [],
    'listening; waiting for a server to answer': ({ host, port }) => listening('HTTP', `${host}:${port}`),
    'took calls': (record) =>
      this.#isDue(record, ['calls']) ? `took ${count(this.#take().get('calls'), 'call')}` : [],
    'taking AMQP clients': ({ url }) => listening('AMQP clients', url),
    'served AMQP clients': (record) => (this.#isDue(record, AMQP) ? formatAmqp(this.#take(), record.connections) : []),
    'passing on AMQP clients': ({ time, connections }) =>
      this.#isDue({ time }, []) ? `passing on ${count(connections, 'connection')}` : [],

    '… is loaded': ({ rank, msg, position }) => `server ${rank}: ${msg}, up to position ${position}`,
    'waiting for ref': ({ ref }) => `waiting for an answer from ref at ${ref}`,
    'installed view': ({ view, members, origin }) => `view ${view} has ${servers(members)}${as(origin)}`,
    'view without this server': ({ view }) => `view ${view} does not have this server, which catches up to join`,
    'built a cut': ({ cut, position, ms }) =>
      `built the snapshot of compaction ${cut} at position ${position} in ${seconds(ms)}`,
    'fetched a cut': ({ cut, bytes, ms }) => `fetched ${showBytes(bytes)} of compaction ${cut} in ${seconds(ms)}`,
    'new coordinator': ({ coordinator }) => {
      if (coordinator === this.#coordinator) return []
      this.#coordinator = coordinator
      return `server ${coordinator} coordinates the clocks`
    },
    replicated: ({ time, origins = {} }) => {
      // A busy server tells these with its next heartbeat.
      const isAfterPause = time - this.#countedAt > PAUSE_MS
      this.#add(time, origins, Object.keys(origins))
      return isAfterPause || this.#isStopping ? formatOrigins(this.#take()) : []
    },
    heartbeat: ({ rank, clock, position, answered }) => {
      const fate = answered === false ? '; ref does not answer' : ''
      return [
        ...formatOrigins(this.#take()),
        `heartbeat to ref: rank ${rank}, clock ${clock}, position ${position}${fate}`,
      ]
    },
    stopped: ({ position }) => [...formatOrigins(this.#take()), `stopped at position ${position}`],

    'logged in': ({ user }) => {
      this.#user = user
      return `logged in as ${user}`
    },
    subscribed: ({ topic }) => `subscribed to ${topic === this.#user ? 'its direct messages' : `#${topic}`}`,
    'created a channel': ({ channel }) => `created #${channel}`,
    'sent a message': ({ user, channel, text }, room) => {
      this.#user = user
      return cut(`sent to #${channel}${saying(text)}`, room)
    },
    'sent further messages in that second': ({ messages }) => `… and sent ${more(messages)}`,
    'sent a direct message': ({ to }, room) => cut(`sent a direct message to ${to}`, room),
    received: ({ user, channel, text }, room) => {
      // A bot hears what it has just sent. The first such message on a channel shows that it comes back.
      if (user === this.#user) {
        if (channel === this.#echoedOn) return []
        this.#echoedOn = channel
      }
      return cut(`heard ${user} on #${channel}${saying(text)}`, room)
    },
    'received a direct message': ({ user }, room) => cut(`heard a direct message from ${user}`, room),
    'received further messages in that second': ({ messages }) => `… and heard ${more(messages)}`,
    played: ({ title, artist }, room) => cut(`played ${title} by ${artist}`, room),
    'no answer yet, trying again': ({ service, description }) =>
      `${service} has to wait: ${withoutTryAgain(description)}; trying again`,
  })

  /** Adds counts. The periods follow the clock, so that the console finds the same sums in every reading. */
  #isDue<R extends { time: number }>(record: R, names: readonly (keyof R & string)[]): boolean {
    const [before, now] = [this.#countedAt, record.time]
    this.#add(now, record, names)
    return this.#isStopping || now - before > PAUSE_MS || Math.floor(now / SUM_MS) !== Math.floor(before / SUM_MS)
  }

  #add<R>(time: number, counts: R, names: readonly (keyof R & string)[]): void {
    for (const name of names) this.#counts.set(name, (this.#counts.get(name) ?? 0) + Number(counts[name] ?? 0))
    this.#countedAt = time
  }

  #take(): Counts {
    const taken = new Map(this.#counts)
    this.#counts.clear()
    return taken
  }
}

const REQUESTS = ['requests', 'replies', 'redispatched', 'refused'] as const
const PUBLICATIONS = ['publications', 'subscriptions'] as const
const AMQP_MESSAGES = ['published', 'delivered', 'acked', 'returned'] as const
const AMQP = ['opened', 'closed', ...AMQP_MESSAGES] as const

const listening = (whom: string, endpoint: string): string => `listening for ${whom} at ${endpoint}`
const as = (origin: string | null): string => (typeof origin === 'string' ? `; this one writes as ${origin}` : '')
const workersOf = (backEnd: string): string => (backEnd === 'servers' ? 'servers' : `workers for ${backEnd}`)

function formatWorkers({ backEnd, workers }: LogRecordOf<'a worker connected'>, verb: string): string {
  const who = backEnd === 'servers' ? 'a server' : `a worker for ${backEnd}`
  return `${who} ${verb}; ${workers === 0 ? 'none' : workers} ${workers > 1 ? 'take' : 'takes'} requests`
}

function formatRequests(counts: Counts): string {
  const [requests, replies, again, refused] = REQUESTS.map((name) => counts.get(name))
  const line = `passed on ${count(requests, 'request')} and ${count(replies, 'reply', 'replies')}`
  return `${line}${again ? `; sent ${again} again` : ''}${refused ? `; gave up on ${refused}` : ''}`
}

function formatPublications(counts: Counts, topics: number): string[] {
  const parts = PUBLICATIONS.filter((name) => counts.get(name)).map((name) =>
    count(counts.get(name), name.slice(0, -1)),
  )
  return parts.length === 0 ? [] : [`passed on ${listed(parts)}; ${count(topics, 'topic')} in use`]
}

function formatAmqp(counts: Counts, open: number): string[] {
  const parts = (names: readonly string[]): string[] =>
    names.filter((name) => counts.get(name)).map((name) => count(counts.get(name), name, name))
  const [connections, messages] = [parts(['opened', 'closed']), parts(AMQP_MESSAGES)]
  return [
    ...(connections.length === 0 ? [] : [`connections: ${connections.join(', ')}; ${count(open, 'is', 'are')} open`]),
    ...(messages.length === 0 ? [] : [`messages: ${messages.join(', ')}`]),
  ]
}

function formatOrigins(counts: Counts): string[] {
  const origins = [...counts.keys()].sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
  const lines: string[] = []
  while (origins.length > 0) {
    const some = origins.splice(0, ORIGINS_A_LINE)
    const events = some.reduce((sum, origin) => sum + counts.get(origin)!, 0)
    lines.push(`replicated ${count(events, 'event')} from ${some.join(', ')}`)
  }
  return lines
}
