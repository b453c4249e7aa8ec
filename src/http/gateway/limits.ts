/** The limits of the gateway. For the size of bodies and batches, see protocol/limits.ts. */
import { usualBudget } from '../../platform/base/budgets.ts'

export const HTTP_LIMITS = {
  /** Connections. A further one closes a connection of the address that has the most, an idle one if possible. */
  connections: 1024,
  /** The burst of a remote address, in seconds of `HTTP_RATE`. Further requests get 429, and further calls -32010. */
  burstSeconds: 10,
  /** POST requests in progress from a remote address. Further ones get 429. */
  postsOfAddress: 64,
  logins: {
    /** Logins with a password from a remote address at once. */
    burst: 20,
    /** Logins per second from a remote address after that burst. */
    perSecond: 0.5,
  },
  /**
   * Open event streams. A further one closes the oldest stream of the caller that has the most, or gets 503 if its own
   * caller has the most.
   */
  streams: 256,
  /** Open streams of `/live`. */
  pages: 512,
  /** Unread data in a stream of `/live`. With more, the page is disconnected. */
  unreadLiveBytes: 8 << 20,
  /** Requests to `/line` in progress. */
  lines: 64,
  /** Requests to `/rpc` in progress. Further ones get 503. An answered request counts while its notifications run. */
  requests: 512,
  /** Requests to `/rpc` that wait for a job. Further ones are answered at once. */
  waits: 256,
  /** Calls in progress, including notifications. Further requests get 503. */
  calls: 10_000,
  /** The bodies of up to 1 MiB of all requests in progress. Further requests get 503. */
  bodyBytes: usualBudget('httpBodies'),
  /** Requests to `/rpc` with a longer body, or with large values in their reply. Further ones get 503 or -32010. */
  largeRequests: 128,
  large: {
    /** Longer bodies, and the large values of replies and events, together. Such a value counts twice. */
    bytes: usualBudget('httpLarge'),
    /** Time for which a request waits for that capacity. It then gets 503 or -32010. */
    waitMs: 10_000,
    /** The interval in which the sender or reader of a large value must make progress. */
    paceMs: 10_000,
    /** The progress in that interval. With less, the connection is closed. */
    paceBytes: 1 << 20,
    /** Silence while the gateway stores or fetches a large value. */
    silenceMs: 120_000,
  },
  /**
   * JSON values in all requests in progress. Further requests get 503. Two bytes of text may become a value that takes
   * a hundred bytes of memory.
   */
  values: 1_000_000,
  /** Results that clients have not read yet, in bytes. Further calls are carried out, but get -32010. */
  replies: usualBudget('httpReplies'),
  /** The results of one batch, in bytes. Further calls are carried out, but get -32005, and no more pages are read. */
  batchReplies: 4 << 20,
  /** A result that is sent even beyond the limits for results, in bytes. */
  smallReply: 4096,
  /** Pages of history in memory for event streams that are behind. Each has up to half a megabyte. */
  streamPages: 16,
  /**
   * Calls with large replies in progress, such as `history`. One request runs two at a time. A call that has waited for
   * 10 s gets -32010. Requests that wait for a job do not count.
   */
  callPages: 8,
  /** An `Idempotency-Key`, in characters. A batch adds up to four (`.999`), and an id may have 64. */
  keyLength: 60,
  /** Time for the headers of a request to arrive. */
  headersMs: 5000,
  /** Time for a whole request of up to 1 MiB to arrive. */
  requestMs: 10_000,
  /**
   * Silence during a request, or on a stream that is not read. `wait_ms` is added. This is longer than a call may take,
   * and than the interval of keep-alives.
   */
  silenceMs: 30_000,
  /** Time for which a connection stays open between requests. */
  idleMs: 30_000,
  /** The same, as announced in `Keep-Alive`. It is shorter, because a busy client retires its connections late. */
  announcedIdleMs: 5000,
} as const
