/**
 * What the proxy does with each message. It sends publications to the subscribers and subscriptions to the publishers,
 * so that publishers send only what somebody wants. Malformed messages are dropped.
 *
 * Publications are not decoded. A server's publication ends with the Lamport time at which it was sent, which the proxy
 * reads and replaces in place (protocol/msgpack/carried.ts). A publication without it is forwarded unchanged.
 */

import type { Logger } from '../platform/logger/logger.ts'
import { createMessageLog, type MessageLog } from '../platform/logger/message-log.ts'
import { createThrottledWarn, type ThrottledWarn } from '../platform/logger/throttled-warnings.ts'
import { ownCluster } from '../platform/net/own-cluster.ts'
import { isAt } from '../protocol/bytes.ts'
import { mergeClient, mergeTrusted, tick } from '../protocol/lamport.ts'
import { firstClock, lastClock, withLastClock } from '../protocol/msgpack/carried.ts'
import { encode } from '../protocol/msgpack/codec.ts'
import { INBOX_PREFIX } from '../protocol/route.ts'
import { CLOSED_FRAME, REPLICA_PREFIX, ROLL_CALL_PREFIX, TOPIC_BYTES } from '../protocol/topics.ts'
import { WELCOME_TOPIC, WHICH_CLUSTER_PREFIX } from '../protocol/welcome.ts'
import { Inboxes } from './inboxes.ts'
import { Naming } from './naming.ts'
import { RollCall } from './roll-call.ts'
import { createTopics, MAX_TOPICS, type Topics } from './topics.ts'

const SUBSCRIBE = 1
const WELCOME = Buffer.from(`${WELCOME_TOPIC}/`)
const WHICH_CLUSTER = Buffer.from(WHICH_CLUSTER_PREFIX)
const ROLL_CALL = Buffer.from(ROLL_CALL_PREFIX)
const REPLICAS = Buffer.from(`${REPLICA_PREFIX}/`)
const INBOX = Buffer.from(INBOX_PREFIX)
const NOTHING = { publications: 0, bytes: 0, subscriptions: 0, malformed: 0 }

export type ForwardOptions = {
  logger: Logger
  toSubscribers(frames: Uint8Array[]): void
  /** Called before each publication of a closed cluster. */
  onClosed?(): void
  toPublishers(frames: Uint8Array[]): void
}

export class Forward {
  /** The number of publications since the start. */
  forwarded = 0
  readonly rollCall = new RollCall((topic, subscribe) => this.#tell(topic, subscribe))
  readonly naming = new Naming((topic, subscribe) => this.#tell(topic, subscribe))
  readonly #inboxes = new Inboxes((topic, subscribe) => this.#tell(topic, subscribe))
  readonly #options: ForwardOptions
  readonly #warn: ThrottledWarn
  readonly #messages: MessageLog | null
  readonly #topics: Topics
  #counts = { ...NOTHING }
  #clock = 0

  constructor(options: ForwardOptions) {
    this.#options = options
    this.#warn = createThrottledWarn(options.logger)
    this.#messages = createMessageLog(options.logger)
    this.#topics = createTopics(
      (topic, subscribe) => {
        if (subscribe) this.rollCall.noteNews()
        this.#tell(topic, subscribe)
      },
      () => this.#warn('too many topics to count: all are served, but each takes memory', { topics: MAX_TOPICS }),
    )
  }

  get clock(): number {
    return this.#clock
  }

  get topics(): number {
    return this.#topics.count
  }

  /** Handles a message from a publisher: `[topic, body]`, perhaps followed by CLOSED_FRAME. */
  publication(frames: Buffer[]): void {
    if (frames.length === 3 && frames[2]!.equals(CLOSED_FRAME)) {
      frames.pop()
      this.#options.onClosed?.()
    }
    if (frames.length !== 2) {
      this.#counts.malformed++
      this.#warn('dropped a publication: a topic and a body were expected', { frames: frames.length })
      return
    }
    const topic = frames[0]!
    if (isAt(topic, 0, ROLL_CALL)) {
      this.naming.hear(topic.toString('latin1'), frames[1]!)
      return this.rollCall.hear(topic.toString('latin1'))
    }
    const isRouted = isAt(topic, 0, INBOX)
    // A server also sends these if another proxy has asked for them, or an earlier process of this one.
    if (!isRouted && !this.#topics.hasReplicas && isAt(topic, 0, REPLICAS)) return
    this.#counts.publications++
    this.forwarded++
    const body = frames[1]!
    this.#counts.bytes += body.length
    const sent = lastClock(body, 'sent')
    // The two servers trace a sealed message as their own, and not a byte of it may change.
    if (isRouted) this.#clock = tick(mergeClient(this.#clock, firstClock(body)))
    else if (sent === null) this.#hearForeignPublisher(body)
    else {
      this.#clock = mergeTrusted(this.#clock, sent)
      this.#messages?.received('server>proxy', body, sent, this.#clock)
      this.#clock = tick(this.#clock)
      frames[1] = withLastClock(body, 'sent', this.#clock)
      this.#messages?.sent('proxy>client', frames[1], this.#clock)
    }
    this.#options.toSubscribers(frames)
  }

  /** Merges the clock of a foreign publisher. Its message is forwarded unchanged. */
  #hearForeignPublisher(body: Buffer): void {
    const carried = firstClock(body)
    this.#clock = tick(mergeClient(this.#clock, carried))
    this.#messages?.received('publisher>proxy', body, carried, this.#clock)
  }

  /**
   * Handles a subscription. ZeroMQ reports it only for the first and the last subscriber of a topic. It is one frame: 1
   * or 0, and the topic.
   */
  subscription(frames: Buffer[]): void {
    const [frame] = frames
    if (frames.length !== 1 || frame!.length === 0 || frame![0]! > SUBSCRIBE || frame!.length > TOPIC_BYTES + 1) {
      this.#counts.malformed++
      this.#warn('dropped a subscription', { frames: frames.length, bytes: frame?.length ?? 0 })
      return
    }
    const subscribe = frame![0] === SUBSCRIBE
    const topic = frame!.subarray(1)
    if (subscribe && isAt(topic, 0, WHICH_CLUSTER)) return this.#welcome(topic, { cluster: ownCluster() })
    if (isAt(topic, 0, WELCOME)) {
      if (subscribe) this.rollCall.whenKnown(() => this.#welcome(topic))
      return
    }
    if (isAt(topic, 0, ROLL_CALL) || this.#inboxes.take(topic.toString('latin1'), subscribe)) return
    this.#counts.subscriptions++
    if (subscribe) this.#topics.add(topic.toString('latin1'))
    else this.#topics.remove(topic.toString('latin1'))
  }

  /** Logs the counts since the last summary, unless all are zero. */
  summarise(): void {
    if (Object.values(this.#counts).every((count) => count === 0)) return
    this.#options.logger.tell('info', 'publications', { ...this.#counts, topics: this.#topics.count })
    this.#counts = { ...NOTHING }
  }

  #tell(topic: string, subscribe: boolean): void {
    this.#options.toPublishers([Buffer.from(`${subscribe ? '\x01' : '\x00'}${topic}`, 'latin1')])
  }

  /**
   * Answers a welcome subscription (protocol/welcome.ts). Only the client that asked has subscribed to this
   * topic.
   */
  #welcome(topic: Buffer, more: object = {}): void {
    this.#clock = tick(this.#clock)
    const body = encode({ type: 'welcome', ...more, timestamp: Date.now(), clock: this.#clock })
    this.#messages?.sent('proxy>client', body, this.#clock)
    this.#options.toSubscribers([topic, body])
  }
}
