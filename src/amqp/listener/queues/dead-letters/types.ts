/**
 * What the forwarding of dead letters and delayed messages needs from the rest of the AMQP listener. A message leaves
 * its *source* queue, and is routed to *target* queues. Both are `Queue` objects, and their *host* is their virtual
 * host. A *waiting queue* is a hidden replicated queue that stores the messages of one source for one target, until
 * that target can take them.
 */
import type { ThrottledWarn } from '../../../../platform/logger/throttled-warnings.ts'
import type { Owned } from '../../../../protocol/forwarding.ts'
import type { Budget } from '../../budget.ts'
import type { Message } from '../../message.ts'
import type { MessageMemory } from '../../message-memory.ts'
import type { ForwardedMessage, Reason } from '../death-headers.ts'
import type { Role } from '../role.ts'
import type { RunningSettings } from '../settings.ts'
import type { Entry, Store } from '../store.ts'

/** Stands for the route and the target of messages that only a change of queues, bindings or access keys can help. */
export const UNROUTED = ''

export type Source = Owned & {
  readonly name: string
  readonly role: Role
  readonly settings: RunningSettings
  readonly store: Store
  /** Tells the queue that it may be able to take messages from its store again. */
  noteCredit(): void
}

export type Target = {
  readonly store: Store
  readonly name: string
  readonly role: Role
  /** Set while the queue finds out whether it may be deleted. Nothing may enter it until this resolves. */
  readonly deletion: Promise<unknown> | null
  readonly isGone: boolean
  /** The number of messages that it gets once the cluster has closed them in their sources. They count as its own. */
  incoming: number
  isFull(): boolean
}

/** A message that has been taken from its source, and is to be forwarded. */
export type LeavingMessage = {
  readonly entry: Entry
  readonly reason: Reason
  /** The targets that an earlier attempt has reached while others failed. They must not get the message again. */
  reached?: Target[]
}

/** The waiting queues of a virtual host. A `source` is a queue's name, and a `target` is its `keyOf`, or UNROUTED. */
export type Waiting = {
  /** Whether the cluster would probably create another waiting queue. */
  readonly canGrow: boolean
  findSource(name: string): Source | undefined
  /** Whether this is a waiting queue whose source is deleted, so that its messages are dropped too. */
  isAbandoned(queue: Source): boolean
  hasTarget(target: string): boolean
  hasMessages(source: string, target: string): boolean
  /**
   * Prevents duplicates in a target in memory, for which the cluster cannot do that.
   * @returns false if another waiting copy of this message has entered the target
   */
  claim(target: Target, message: Message): boolean
  /** The number of messages in all waiting queues of a source. */
  count(source: string): number
  purge(source: string): Promise<number>
  /**
   * Finds or creates a waiting queue.
   * @param sender the name of the queue that asks, which may be a waiting queue itself
   * @returns the waiting queue, or a promise after which to ask again, or null if there can be none now
   */
  open(source: string, target: string, sender: string): Target | Promise<unknown> | null
}

export type RouterHost = {
  readonly memory: MessageMemory
  readonly waiting: Waiting
  targetsOf(forwarded: ForwardedMessage, source: Source): Target[]
  /** Why the source may not pass this message on now, such as a lack of rights, or null if it may. */
  whyStopped(source: Source, forwarded: ForwardedMessage): string | null
  /** Whether clients may be about to declare again the routes that this message lost with an earlier term. */
  mayLackRoutes(entry: Pick<Entry, 'n'>): boolean
  /** A number that rises whenever the result of the three methods above, or what a target accepts, may have changed. */
  routingVersion(): number
}

export type ForwarderHost = RouterHost & {
  readonly vhost: string
  /** Counts the bytes of the replicated messages that the listener has taken and not finished. */
  readonly unacked: Budget
  readonly warn: ThrottledWarn
}
