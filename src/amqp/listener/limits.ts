/** The limits of the listener. */
const [KIB, MIB] = [1 << 10, 1 << 20]

export const LISTENER_LIMITS = {
  connections: 4096,
  /** Of one connection. */
  channels: 2047,
  consumers: 10_000,
  /** Of all connections together. */
  all: { channels: 50_000, consumers: 100_000 },
  frameBytes: 128 * KIB,
  handshakeMs: 10_000,
  /** How long a login waits for the cluster. Some clients take any refusal for a wrong password, and give up. */
  loginMs: 30_000,
  /** The body of a message for a replicated queue. As Base64, it must fit into a payload. */
  replicatedBytes: 180 * KIB,
  /** The body of any other. */
  bodyBytes: 16 * MIB,
  /** What one connection may have in messages that are incomplete or wait for a commit. */
  unfinishedBytes: 32 * MIB,
  /** What all connections may have in those, and in what their clients have not read. */
  bufferBytes: 128 * MIB,
  /** With so much in memory queues or on its way to the cluster, publishers are blocked. */
  memoryBytes: 256 * MIB,
  /** With so much, the dead letters that need more wait in their queues. */
  deadLetterBytes: 384 * MIB,
  /** The jobs that the listener keeps, because they may become dead letters. One channel gets at most half. */
  unackedBytes: 512 * MIB,
  /** The requests for `compasso.rpc` and the old queues that are not done, and the time for each. */
  requests: { bytes: 64 * MIB, ms: 30_000 },
  /** In the header `CC`, and in `BCC`. */
  furtherKeys: 100,
  /** Of one consumer, and of the `basic.get` of one channel. */
  unacked: 65_535,
  /** The channels of deleted queues go after this time. */
  sweepMs: 3_600_000,
  memoryQueues: 10_000,
  exchanges: 10_000,
  bindings: 100_000,
  /** The arguments of a binding, as JSON. */
  bindingArguments: { bytes: 2 * KIB, depth: 4 },
  /** The nesting of a message's headers. */
  tableDepth: 32,
} as const
