/** The general limits of the protocol. Those of RPC workers are in served.ts, and those of retention in storage.ts. */
export const LIMITS = {
  /** Largest frame on any socket, bytes. */
  frameBytes: 1 << 20,
  /** Most envelopes in one batch. */
  batchEnvelopes: 1000,
  /** Deepest nesting of a MessagePack document. */
  depth: 16,
  /** Longest name of a user or channel, UTF-16 code units. */
  nameLength: 64,
  /** Length of a password, code points. */
  passwordLength: { least: 8, most: 256 },
  /** Longest message text, bytes of UTF-8. */
  messageBytes: 64 * 1024,
  /** Largest payload or result, bytes of JSON, and its deepest nesting. */
  payloadBytes: 256 * 1024,
  payloadDepth: 10,
  /** Longest `key` or `dedupe` of a message, code points. */
  keyLength: 128,
  /** Most queues of a cluster. */
  queues: 1000,
  /** Most jobs in a lease or an `enqueue`, and most follow-ups of one `queue.finish`. */
  leaseJobs: 1000,
  /** The default of JOBS_IN_MEMORY. It is part of the rules: see services/queues/room.ts. */
  jobsInMemory: 200_000,
  /** Most bytes in the lines of one lease. As MessagePack, a list of floats can take more than twice as much. */
  leaseBytes: 384 * 1024,
  /** Most bytes in the lines of one `enqueue`, or of one `queue.finish` and its follow-ups. */
  chainBytes: 512 * 1024,
  leaseMs: { least: 1000, most: 12 * 3_600_000 },
  /** The time limit of an attempt, and the window of a queue's rate. */
  timeoutMs: { least: 1000, most: 30 * 86_400_000 },
  ratePerMs: 30 * 86_400_000,
  /** Highest priority of a job. */
  priority: 255,
  /** A job's `meta` and its progress, as JSON. */
  meta: { bytes: 16 * 1024, depth: 6 },
  progress: { bytes: 1024, depth: 6 },
  /** The `meta` in a request with a term. With the largest payload, it still fits into `chainBytes`. */
  listenerMeta: { bytes: 250 * 1024, depth: 6 },
  /** Most jobs whose progress one `queue.extend` reports. */
  progressJobs: 250,
  /** Longest lineage of a job that adds steps. Each ancestor takes 10 to 40 characters. */
  lineageLength: 64 * 1024,
  /** Most schedules of a cluster, the length of all their payloads as JSON, and the period of one. */
  schedules: 10_000,
  scheduleBytes: 8 << 20,
  everyMs: { least: 1000, most: 400 * 86_400_000 },
  /** A listener that has not answered a challenge for this long loses its term. */
  challengeMs: 2000,
  /** The routes of a cluster, and the bytes of their JSON: together, in one request, and in one value. */
  routes: { count: 120_000, bytes: 24 << 20, requestBytes: 128 * 1024, value: { bytes: 32 * 1024, depth: 8 } },
  /** Longest delay of a job. */
  delayMs: 400 * 86_400_000,
  /** A job's error is cut to so many UTF-16 code units. */
  errorLength: 1024,
  /** Longest wait of a long poll. */
  waitMs: 30_000,
  /** Longest `id`, UTF-16 code units. */
  idLength: 64,
  /** If a client's clock is further ahead than this, the request is answered, but the clock is ignored. */
  clockLead: 2 ** 20,
  /** Most items in one page of `history`. */
  historyItems: 1000,
  /** Most numbers that `mean` takes. */
  meanValues: 10_000,
  /** Most playlists of one user, and tracks in one of them. */
  playlistsOfUser: 50,
  playlistTracks: 200,
  /** Longest `about` of a profile, code points. */
  aboutLength: 500,
  /** Longest `note` of a play, a playlist or a track in it, code points. */
  noteLength: 1024,
  /** Largest body of a plug-in's event, bytes of JSON. */
  pluginEventBytes: 128 * 1024,
} as const
