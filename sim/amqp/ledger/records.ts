/** What the ledger knows. All times are true times, in ms since the run began. */
import { Violation } from '../../checks/violation.ts'
import { running } from '../../virtual/scheduler.ts'

export const NEVER = Number.POSITIVE_INFINITY
/** The largest body that is stored in one line, as docs/reference/amqp.md states it. */
export const LARGEST_BYTES = 180 * 1024

export function fail(rule: 'lost' | 'doubled' | 'stuck' | 'silent' | 'unbounded' | 'wrong', what: string): never {
  const violation = new Violation(`${rule}: ${what}`)
  // Libraries catch what their callbacks throw.
  running?.scheduler.fail(violation)
  throw violation
}

/** A queue as its program declares it. A message has one path to each queue, so it is there once at a time. */
export type QueuePlan = {
  /** Outside `/`, it has the form `vhost/queue`. */
  name: string
  /** Whether the definitions have the queue and its bindings, and whether a policy has most of its arguments. */
  isDefined?: boolean
  hasPolicy?: boolean
  inMemory?: boolean
  /** Whether it is bound to the delayed exchange. */
  takesDelayed?: boolean
  autoDelete?: boolean
  ttl?: number | undefined
  expires?: number | undefined
  maxLength?: number | undefined
  overflow?: string | undefined
  deliveryLimit?: number | undefined
  /** Only for a quorum queue of RabbitMQ 4. Its `deliveryLimit` is 20 by default, and may be infinite. */
  version?: '4.2' | '4.3'
  maxPriority?: number | undefined
  consumerTimeout?: number
  singleActive?: boolean
  atLeastOnce?: boolean
  /** The queues that get its dead letters. */
  deadTo?: string[]
  /** Arguments that change nothing for the ledger. */
  hints?: Record<string, unknown>
}

export const deliveryLimitOf = ({ deliveryLimit, version }: QueuePlan): number =>
  deliveryLimit ?? (version === undefined ? NEVER : 20)

export const vhostOf = ({ name }: QueuePlan): string => name.split('/').at(-2) ?? '/'
export const amqpNameOf = ({ name }: QueuePlan): string => name.split('/').at(-1)!

/** The body begins with the id and a colon. */
export type Sent = {
  id: string
  body: Buffer
  /** A header, as long as a stack trace may be. */
  trace?: string | undefined
  ttl?: number | undefined
  priority?: number | undefined
  /** With this, it goes through the delayed exchange. `isWaiting` says that a line of the delay queue has it. */
  delay?: { ms: number; isWaiting?: true }
  /** Whether a line of a waiting queue has had one of its letters. */
  hasWaited?: true
  /** The AMQP channel that has published it. */
  publisher?: object
}

/** An AMQP channel. `term` is that of the moment in which its connection was opened, and `port` its listener's. */
export type Receiver = { readonly isOpen: boolean; readonly term: number; readonly port: number }
export type Consumer = { receiver: Receiver; isHung: boolean }

/** One stay of a message in a queue, from the moment in which it may be on its way there. */
export class Copy {
  readonly message: Sent
  readonly queue: QueueRecord
  /** The copy of which this is the dead letter. */
  readonly parent: Copy | null
  /** It has not entered the queue before this time. */
  readonly since: number
  /** Whether a confirm, or a line in the log, has promised it. */
  isOwed = false
  /** The part of its delay that must pass before it enters the queue. */
  delayMs = 0
  /** Its line; 0 before that, and in a queue in memory. */
  n = 0
  storedAt = NEVER
  /** The priority that its line has. */
  priority = 0
  /** When it was first leased. */
  takenAt = NEVER
  lease: { n: number; isOfListener: boolean; isPurged?: boolean } | null = null
  /** The takes that may have led to a delivery, and the deliveries that clients have seen. */
  attempts = 0
  deliveries = 0
  /** How often a line has returned it as failed. */
  countedReturns = 0
  holder: Receiver | null = null
  heldSince = 0
  readonly verdicts = new Set<'ack' | 'reject'>()
  /** Whether its last take has left at least `x-max-length` messages behind it. */
  wasExcess = false
  /** Whether its dead letters may appear, and whether they must. */
  isForwarded = false
  hasDied = false
  /** What its consumers have published before their acks. One of these must be stored when an ack is. */
  readonly successors: Copy[] = []

  constructor(message: Sent, queue: QueueRecord, parent: Copy | null, since: number) {
    this.message = message
    this.queue = queue
    this.parent = parent
    this.since = since
  }

  /** A dead letter has no expiration of its own. */
  get ttl(): number {
    return Math.min(this.queue.plan.ttl ?? NEVER, (this.parent === null ? this.message.ttl : null) ?? NEVER)
  }

  /** The listener may date a dead letter as soon as it has the message. */
  letterFor(queue: QueueRecord): Copy {
    return new Copy(this.message, queue, this, this.takenAt === NEVER ? this.since : this.takenAt)
  }

  get isInMemory(): boolean {
    return this.queue.plan.inMemory === true
  }

  /** Whether its queue, and those in memory before it, have existed all the time. */
  get hasRoute(): boolean {
    const { queue, parent } = this
    return queue.declaredAt <= (parent ?? this).since && (parent?.queue.plan.inMemory !== true || parent.hasRoute)
  }

  /** Whether clients have seen the last delivery that its queue allows. */
  get isSpent(): boolean {
    return this.queue.plan.version === undefined && this.deliveries > (this.queue.plan.deliveryLimit ?? NEVER)
  }

  /** The most deliveries that may count for its queue's limit. */
  get failures(): number {
    return this.queue.plan.version === undefined ? this.attempts : this.countedReturns + 1
  }

  get mayHaveMetFullQueue(): boolean {
    return this.queue.fullAt >= (this.parent ?? this).since
  }

  toString(): string {
    return `${this.message.id} (job ${this.n}) in ${this.queue.plan.name}`
  }
}

export class QueueRecord {
  readonly plan: QueuePlan
  /** The open copies by their ids, and the stored ones by their positions. */
  readonly copies = new Map<string, Copy>()
  readonly jobs = new Map<number, Copy>()
  readonly consumers = new Set<Consumer>()
  /** No line says whether these acks have arrived. */
  readonly ackedInMemory = new Map<string, { copy: Copy; receiver: Receiver }>()
  /** The channel of the native queue while that exists, and the one that the listener has saved in its route. */
  channel: string | null = null
  routedChannel: string | null = null
  /** Since when it has surely existed, with its bindings. */
  declaredAt = NEVER
  deletedAt = -1
  /** When it was last surely in use, and when it may last have been full. */
  usedAt = 0
  fullAt = -1
  /** What clients have asked for, whether or not they got an answer. */
  readonly asked = new Set<'delivery' | 'no ack' | 'purge' | 'delete' | 'delete if empty' | 'native work'>()
  /** For each publisher, the number of its last message that has entered. */
  readonly lastOf = new Map<object, number>()
  deliveries = 0
  drops = 0
  erased = 0

  constructor(plan: QueuePlan) {
    this.plan = plan
  }

  get rejectsOverflow(): boolean {
    const { overflow, version } = this.plan
    // The quorum queues of RabbitMQ 4 take `reject-publish-dlx` for `drop-head`.
    return overflow === 'reject-publish' || (overflow === 'reject-publish-dlx' && version === undefined)
  }

  /** An ack may end with its connection. Its message then comes back, and may die. */
  withLostAck(id: string): Copy | undefined {
    const acked = this.ackedInMemory.get(id)
    return acked?.receiver.isOpen === false ? acked.copy : undefined
  }

  /** The stored copies without a lease, in the order of their delivery. */
  get ready(): Copy[] {
    return [...this.jobs.values()].filter(({ lease }) => lease === null).sort(inOrder)
  }
}

export const inOrder = (a: Copy, b: Copy): number => b.priority - a.priority || a.n - b.n

/** Clocks are read in whole ms. */
export const ROUNDING_MS = 2

/** The reasons that AMQP gives for a dead letter, and whether each is true at a time. */
export const REASONS: Record<string, (copy: Copy, now: number) => boolean> = {
  rejected: ({ verdicts }) => verdicts.has('reject'),
  expired: ({ since, delayMs, ttl }, now) => now + ROUNDING_MS >= since + delayMs + ttl,
  delivery_limit: ({ failures, queue }) => failures > deliveryLimitOf(queue.plan),
  maxlen: (copy) => (copy.n > 0 ? copy.wasExcess : copy.mayHaveMetFullQueue),
}

export const mayBeDead = (copy: Copy, now: number): boolean => Object.values(REASONS).some((is) => is(copy, now))

export const idIn = (text: string): string => /m\d+(?=:)/.exec(text)?.[0] ?? fail('wrong', `nobody has sent ${text}`)
