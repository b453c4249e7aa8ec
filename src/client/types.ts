/**
 * The public types of the client: the options of `connect`, the `Client` that it returns, and the messages that
 * subscriptions deliver. The types of queues are in queues/types.ts, and those of RPC workers in serve/types.ts.
 */
import type { Data } from '../protocol/envelope.ts'
import type { ServiceTypes } from '../services/types.ts'
import type { CallError } from './error.ts'
import type {
  Handler,
  Queue,
  ResultOptions,
  Worker,
  WorkflowHandler,
  WorkflowQueue,
  WorkOptions,
} from './queues/types.ts'
import type { FullWorkflow } from './queues/workflows/types.ts'
import type { ServeHandler, ServeOptions, Serving } from './serve/types.ts'

/**
 * Receives the library's warnings: a pino logger, or `console`. At level debug, pino also gets every network message.
 */
export type ClientLog = {
  warn(fields: Record<string, unknown>, text: string): void
  isLevelEnabled?(level: string): boolean
  debug?(fields: Record<string, unknown>, text: string): void
}

export type ClientOptions = {
  /** Endpoints of brokers. If one stops answering, the client uses the next. Required unless `key` is a file. */
  broker?: string | string[] | undefined
  /** Endpoints of proxies, needed only for `subscribe`. The client subscribes to all of them. */
  proxy?: string | string[] | undefined
  /**
   * For a cluster with keys: the path of a file from `compasso keys add`, which also has the default endpoints.
   * Alternatively the three keys in that file, of 32 bytes each.
   */
  key?: string | Record<'serverKey' | 'publicKey' | 'secretKey', Uint8Array> | undefined
  /** For a cluster with users: the name of one, whose permissions then apply. Its subscriptions need no proxy. */
  user?: string | undefined
  /** The password of `user`. It is not encrypted on its way. */
  password?: string | undefined
  log?: ClientLog | undefined
  /**
   * Stores each user's token; a `new Map()` will do. The client stores the token of every login there, and sends it
   * whenever it acts as that user. Leave it out if the client makes calls on behalf of people whom you do not trust.
   */
  tokens?: TokenStore | undefined
  /**
   * Gives payloads and the results of jobs as `Payload`, whose `text` is their exact JSON, instead of JavaScript
   * values. Every client can send a `Payload`.
   */
  exactPayloads?: boolean | undefined
} & ({ broker: string | string[] } | { key: string })

export type TokenStore = { get(user: string): string | undefined; set(user: string, token: string): unknown }

export type CallOptions = {
  /**
   * The idempotency key: a request that repeats an id has no second effect, and gets the same answer, or is refused if
   * its content differs. Default: a new ULID.
   */
  id?: string | undefined
  /** How long to try, in milliseconds; may be Infinity. Default: 15,000. A call's `wait_ms` is added. */
  deadlineMs?: number | undefined
  /** Aborts the call. A request that was already sent may still take effect. */
  signal?: AbortSignal | undefined
  /** Sends the call in a message of its own, never in a batch. Its publication is then never part of an array. */
  alone?: boolean | undefined
  /** Calls Compasso's own service, even if an RPC worker has its name, such as `schedules`. */
  builtIn?: boolean | undefined
  /** Called with each refusal after which the library tries again, so that a program can show why it waits. */
  onRetry?: ((refusal: CallError) => void) | undefined
}

/** The names of the services that come with Compasso, aliases included. */
export type ServiceName = keyof ServiceTypes
/** The data of a request to a service. Your own services take any map. */
export type RequestOf<Name extends string> = Name extends ServiceName
  ? ServiceTypes[Name]['request'] & { token?: string | undefined }
  : Data
/** The data of a successful reply. */
export type ReplyOf<Name extends string> = Name extends ServiceName ? ServiceTypes[Name]['reply'] : Data

/** A message in a channel. */
export type Publication = {
  type: 'publication'
  /** `user` and `message` are empty if a message with a payload has none. */
  user: string
  channel: string
  message: string
  payload?: unknown
  key?: string
  priority?: number
  meta?: Data
} & EventFields

/** A message to a user. `from` and `user` repeat `src`, the sender, and `to` repeats `dst`, the receiver. */
export type DirectMessage = {
  type: 'message'
  src: string
  dst: string
  from: string
  to: string
  user: string
  message: string
  /** Set if `message` is only a notice, because the text needs a token. */
  private?: true
} & EventFields

export type EventFields = {
  /** When the server accepted the request, in milliseconds since 1970. */
  timestamp: number
  /** The event's Lamport clock. */
  clock: number
  /** The server that has accepted the request, such as `server-1@4`. */
  origin: string
  /** The event's number among the events of that origin. */
  seq: number
  /** The id of the request. */
  id: string
}

/** An item with its position in the order of all events, which is the same on every server. */
export type Positioned<Item> = Item & { n: number }

/** Selects the direct messages to a user. A user with a password needs a token, here or in `tokens`. */
export type OfUser = { user: string; token?: string | undefined }

export type OrderedOptions = {
  /** Every message after this position. The default is `last`: every message after the newest one that exists now. */
  from?: number | 'last' | undefined
  live?: false | undefined
  /** Aborting it ends the subscription, as `close` does. */
  signal?: AbortSignal | undefined
}
export type LiveOptions = {
  /** Takes messages from the proxy alone. That is faster, and needs no channel, but may skip or reorder messages. */
  live?: boolean | undefined
  from?: undefined
  signal?: AbortSignal | undefined
}
export type SubscribeOptions = LiveOptions | OrderedOptions

/** A subscription is read with `for await`, in one loop. Leaving the loop closes it. */
export type Subscription<Item = Data> = AsyncIterable<Item> & {
  /**
   * It resolves when the starting position is known, and every message after that arrives. It rejects with the same
   * error as the first read (`unknown_channel`, `unknown_user`, `expired`).
   *
   * With `live`, it resolves when a proxy and its servers know the subscription. It rejects with `bad_request` if the
   * topic has more than 256 bytes or is not well-formed Unicode.
   *
   * It also resolves when the subscription is closed.
   */
  ready: Promise<void>
  /** How many publications a live subscription has dropped, oldest first, because the program read too slowly. */
  readonly missed: number
  /** Ends the subscription. The loop of a live one still gets the messages that have already arrived. */
  close(): void
}

export type Client = {
  /**
   * Sends a request, and repeats it until it is answered.
   * @returns the reply's data
   * @throws {CallError} if the request was refused, or not answered in time (code `timeout`); at once if 100,000 calls
   *   of this client already wait for an answer (code `unavailable`)
   * @throws the signal's reason if the signal is aborted
   */
  call<Name extends ServiceName | (string & {})>(
    service: Name,
    data: RequestOf<Name>,
    options?: CallOptions,
  ): Promise<ReplyOf<Name>>
  /**
   * All messages in a channel or to a user, from now on or after the position `from`: in order, each once, without
   * gaps. The loop throws a `CallError` with the code `expired` if a retention policy has removed messages before they
   * were read.
   */
  subscribe(channel: string, options?: OrderedOptions): Subscription<Positioned<Publication>>
  subscribe(of: OfUser, options?: OrderedOptions): Subscription<Positioned<DirectMessage>>
  /** With `live`: new publications on exactly this topic. Some may be lost; repeated ones are left out. */
  subscribe(topic: string, options: LiveOptions): Subscription
  subscribe(of: OfUser, options: LiveOptions): Subscription<DirectMessage>
  subscribe(of: string | OfUser, options?: SubscribeOptions): Subscription
  /** A queue with the types of its payloads and results. This makes no request; its `set` makes the queue. */
  queue<Payload = unknown, Result = unknown>(name: string): Queue<Payload, Result>
  /**
   * Runs a handler for each job of a queue, until the worker is stopped. It takes jobs, extends their leases, and
   * finishes them.
   * @throws {TypeError} if an argument is invalid, or the client is closed
   */
  work<Payload = unknown, Result = unknown>(queue: string, handler: Handler<Payload, Result>): Worker
  /** The same with options, such as `concurrency`. */
  work<Payload = unknown, Result = unknown>(
    queue: string,
    options: WorkOptions,
    handler: Handler<Payload, Result>,
  ): Worker
  /**
   * Waits until a job is done, through any outage.
   * @returns what its handler returned
   * @throws {CallError} `job_dead` with the job's last error, `job_dropped`, `expired`, or `not_found`
   */
  result<Result = unknown>(queue: string, n: number, options?: ResultOptions): Promise<Result>
  /**
   * Makes this program a worker of the service `name`, at every broker, until it is stopped.
   * @throws {TypeError} if an argument is invalid, or the client is closed
   */
  serve<Request = Data>(name: string, options: ServeOptions, handler: ServeHandler<Request>): Serving
  /** The current value of the client's Lamport clock. */
  readonly clock: number
  /**
   * Ends all subscriptions, stops the workers and waits for their handlers. Then it accepts no more calls, waits up to
   * 5 s for those in flight, and closes all connections. After that, the client does not keep the process alive.
   *
   * If handlers still run after 5 s, it aborts their signals and rejects their waits for results. The job of a handler
   * that notices this returns to its queue when the handler has ended. If a handler itself calls `close`, that call
   * waits for the calling handler only for those 5 s.
   * @param graceMs a limit for all of this, after which running jobs return to their queues. A later call can shorten
   *   it. Until that limit, no signal is aborted.
   */
  close(graceMs?: number): Promise<void>
}

/** A `Client` whose handlers can postpone their jobs. */
export type WorkflowClient = {
  /** A queue with the types of its payloads and results. This makes no request; its `set` makes the queue. */
  queue<Payload = unknown, Result = unknown>(name: string): WorkflowQueue<Payload, Result>
  /** Runs a handler for each job of a queue; see `Client.work`. */
  work<Payload = unknown, Result = unknown>(queue: string, handler: WorkflowHandler<Payload, Result>): Worker
  work<Payload = unknown, Result = unknown>(
    queue: string,
    options: WorkOptions,
    handler: WorkflowHandler<Payload, Result>,
  ): Worker
} & Client

/** What `connect` returns. */
export type FullClient = {
  /** A queue of workflows, with the types of their payloads and results. This makes no request; its `set` makes the queue. */
  workflow<Payload = unknown, Result = unknown>(name: string): FullWorkflow<Payload, Result>
} & WorkflowClient
