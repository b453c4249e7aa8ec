/** The limits of the listener. */
import { LARGEST_BYTES, usualBudget } from '../../platform/base/budgets.ts'

const [KIB, MIB] = [1 << 10, 1 << 20]

export const LISTENER_LIMITS = {
  /** A body that is stored in one line. A larger one is stored in pieces. */
  replicatedBytes: 180 * KIB,
  /** The body of a message. A larger one gets 406. Below 512 MiB of memory it is lower, down to 4 MiB. */
  bodyBytes: 16 * MIB,
  /**
   * A frame. A larger one closes the connection. A message's headers and other properties must fit into one frame, or
   * get 501.
   */
  frameBytes: 128 * KIB,
  /** Nesting of a message's headers. */
  tableDepth: 32,
  /** Routing keys in each of the headers `CC` and `BCC`. More get 406. */
  furtherKeys: 100,
  /** Connections. Further ones are closed at once. */
  connections: 4096,
  /** Open channels of one connection. Further ones get 530. */
  channels: 2047,
  /** Consumers of one connection. Further ones get 406. */
  consumers: 10_000,
  all: {
    /** Open channels of all connections. Further ones get 530. */
    channels: 50_000,
    /** Consumers of all connections. Further ones get 406. */
    consumers: 100_000,
  },
  /**
   * Unacked messages of one consumer, or of one channel's `basic.get`. Further deliveries wait. Unacked messages of
   * replicated queues also count as jobs in memory. At 220,000 jobs in memory (by default), a queue with 1,000 unacked
   * messages stops delivering and enforcing its TTL and length until acks arrive.
   */
  unacked: 65_535,
  /** In a node: new messages of replicated queues that stay in memory for their consumers. Others are read back. */
  recentBytes: usualBudget('amqpRecent'),
  /** The file that `AMQP_DEFINITIONS` names, and the body of a management request. */
  definitionsBytes: usualBudget('amqpImport'),
  /** Virtual hosts. The limits on queues, exchanges and bindings are for all of them together. */
  vhosts: 1000,
  /**
   * Stored users, virtual hosts, permissions and policies together. Further ones get 400 from the management API. A
   * definitions file with more still applies, but is not stored.
   */
  storedDefinitions: 10_000,
  /** Replicated queues that all wait in the broker. With more, an idle one notices a native job up to 0.5 s late. */
  pollingQueues: 1000,
  /** Long polls among more queues than that, and other takes at once. Further takes wait. */
  takesAtOnce: 50,
  /** Queues in memory. Further ones get 406. */
  memoryQueues: 10_000,
  /** Exchanges. Further ones get 406. */
  exchanges: 10_000,
  /** Exchanges with their own count of unroutable messages. Further ones share the count `(others)`. */
  countedExchanges: 200,
  /** Bindings. Further ones get 406. */
  bindings: 100_000,
  bindingArguments: {
    /** The arguments of a binding, as JSON. Larger ones get 406. */
    bytes: 2 * KIB,
    /** Nesting of a binding's arguments. */
    depth: 4,
  },
  /** Time for the handshake, before the login and again after it. A slower connection is closed. */
  handshakeMs: 10_000,
  /**
   * Time for which a login waits for the cluster. After that it gets 320. Some clients take any refusal for a wrong
   * password, and give up.
   */
  loginMs: 30_000,
  /** One connection's open transactions and incomplete messages. More gets 406. */
  unfinishedBytes: 65 * MIB,
  /** Large bodies that are being received or stored. Further publishers of large messages wait for their turn. */
  arrivingBytes: usualBudget('amqpArriving'),
  /** Large bodies that are being read from the cluster. Further deliveries and dead letters of such messages wait. */
  fetchedBytes: usualBudget('amqpFetched'),
  /**
   * Open transactions, incomplete messages and unread deliveries of all connections. Beyond that, publishers and
   * deliveries wait. After 5 s, or at twice the limit, the connections that buffer the most are closed with 506.
   */
  bufferBytes: usualBudget('amqpBuffers'),
  /**
   * Messages in memory or on their way to the cluster. Beyond that, publishers are blocked. An eighth more is reserved
   * for messages to replicated queues, and to queues that contain less than is left of that reserve.
   */
  memoryBytes: usualBudget('amqpMessages'),
  /**
   * Messages in memory or on their way to the cluster, including new dead letters. Further dead letters wait.
   */
  deadLetterBytes: 384 * MIB,
  /** Letters of one replicated queue that wait for a route in memory. Further ones wait behind them, on disk. */
  heldLetters: 10_000,
  /**
   * Copies that wait for one queue, because a lost key has declared its route. Further messages for that route are
   * refused.
   */
  lostKeyCopies: 10_000,
  /**
   * Unacked messages of replicated queues with a dead-letter exchange. One channel may take half of what the others
   * leave free. Its further deliveries wait, which is logged.
   */
  unackedBytes: usualBudget('amqpUnacked'),
  requests: {
    /** Unfinished requests to `compasso.rpc` and Compasso's other own queues. More get 406. */
    bytes: usualBudget('amqpRequests'),
    /** Time for a request to one of Compasso's own queues. */
    ms: 30_000,
  },
  /** Rows of one list of `compasso amqp`. */
  reportRows: 10_000,
  management: {
    /** Connections to the management API. Further ones are closed at once. */
    connections: 256,
    /** Time for which a management request that reads waits for the cluster. After that it gets 503. */
    answerMs: 5000,
    /** Time for which a management request that writes waits. After that it gets 503, and may still take effect. */
    writeMs: 25_000,
    /** Time for sending a management request and reading its answer. A slower connection is closed. */
    connectionMs: 30_000,
    /** One entry of an import, and any other body of a management request apart from a payload. More gets 400. */
    entryBytes: 256 * KIB,
    /** Connections, consumers, exchanges and bindings in unread management answers. Further lists get 503. */
    unreadRows: 400_000,
    /** The console's requests and streams on the management port. Further ones get 503. */
    consoleRequests: 128,
    /** Time for which a login to the console on the management port lasts. */
    sessionMs: 28_800_000,
    /**
     * Time without a majority for which both ports of the console still admit `guest` and the users that were added to
     * a running broker. After that they get 503.
     */
    unconfirmedMs: 30_000,
  },
  prometheus: {
    /** Connections to the Prometheus port. A further one replaces a silent one, or is closed at once. */
    connections: 32,
    /** Time for which a scrape waits for the cluster. After that it gets 503. */
    answerMs: 5000,
    /** Time for sending a scrape and reading its answer. A slower connection is closed. */
    connectionMs: 30_000,
  },
  /** Time after a takeover in which an earlier delayed message waits for a missing route. */
  reconnectMs: 60_000,
  /** Pause between two searches for the channels of deleted hidden queues, which the listener erases. */
  sweepMs: 3_600_000,
} as const

export const isLargeBody = (bytes: number): boolean => bytes > LISTENER_LIMITS.replicatedBytes

export const fitBodyBytes = (most: number = LISTENER_LIMITS.bodyBytes): number => Math.min(most, LARGEST_BYTES)
