/**
 * The limits of the gateway, which docs/reference/http.md lists too. For the size of bodies and batches, see
 * protocol/limits.ts.
 */
export const HTTP_LIMITS = {
  connections: 1024,
  /** For each address of another machine: how many seconds of HTTP_RATE it may use at once, … */
  burstSeconds: 10,
  /** … its POST requests in progress, and its logins with a password. */
  postsOfAddress: 64,
  logins: { burst: 20, perSecond: 0.5 },
  /** Open event streams. */
  streams: 256,
  /** Open streams of `/live`. A page that has more than `unreadLiveBytes` waiting is disconnected. */
  pages: 512,
  unreadLiveBytes: 8 << 20,
  /** Requests to /line in progress. */
  lines: 64,
  /** Requests to /rpc in progress, including answered ones whose notifications are still running. */
  requests: 512,
  /** Those of them that wait for a job. Further ones are answered at once. */
  waits: 256,
  /** Calls in progress, notifications included. */
  calls: 10_000,
  /** The bodies of all requests in progress, in bytes. */
  bodyBytes: 16 << 20,
  /** The JSON values in these bodies. Two bytes of text may become a value that takes a hundred bytes of memory. */
  values: 1_000_000,
  /** Results that have not been sent yet, of all requests and of one batch, in bytes. */
  replies: 16 << 20,
  batchReplies: 4 << 20,
  /** Pages of history in memory, of up to half a megabyte each, for event streams that are behind. */
  streamPages: 16,
  /** The same for calls with large replies. */
  callPages: 8,
  /** Results of up to this many bytes are always sent, even if `replies` is used up. */
  smallReply: 4096,
  /** The longest idempotency key. In a batch, up to four characters are added (`.999`), and an id may have 64. */
  keyLength: 60,
  headersMs: 5000,
  /** The time in which the whole request must arrive. */
  requestMs: 10_000,
  /** How long a connection with a request may be silent. Longer than a call may take, and than the interval of keep-alives. */
  silenceMs: 30_000,
  /** How long a connection without a request stays open. */
  idleMs: 5000,
} as const
