/**
 * What the proxy does with each message. It sends publications to the subscribers and subscriptions to the publishers,
 * so that publishers send only what somebody wants. Malformed messages are dropped.
 *
 * Publications are not decoded. A server's publication ends with the Lamport time at which it was sent, which the proxy
 * reads and replaces in place (protocol/carried.ts). A publication without it is forwarded unchanged.
 */
import { mergeClient, mergeTrusted, tick } from '../core/lamport.ts'
import type { Logger } from '../platform/process/logger.ts'
import { createMessageLog, type MessageLog } from '../platform/process/message-log.ts'
import { type Complain, createComplaints } from '../platform/sockets/complaints.ts'
import { WELCOME_TOPIC } from '../platform/sockets/welcome.ts'
import { firstClock, lastClock, withLastClock } from '../protocol/carried.ts'
import { encode } from '../protocol/codec.ts'

/** The maximum length of a topic, bytes. Names have 64 characters, so at most 192 bytes. */
export const TOPIC_BYTES = 256
/**
 * The maximum number of topics that are requested from the publishers. ZeroMQ keeps them in memory, here and at every
 * publisher.
 */
const MAX_TOPICS = 100_000

const SUBSCRIBE = 1
const WELCOME = Buffer.from(`${WELCOME_TOPIC}/`)
const NOTHING = { publications: 0, bytes: 0, subscriptions: 0, malformed: 0 }

export type ForwardOptions = {
  logger: Logger
  toSubscribers(frames: Uint8Array[]): void
  toPublishers(frames: Uint8Array[]): void
}

export class Forward {
  /** The number of publications since the start. */
  forwarded = 0
  readonly #options: ForwardOptions
  readonly #complain: Complain
  readonly #messages: MessageLog | null
  /** The topics requested from the publishers, so that each is requested and cancelled only once. */
  readonly #topics = new Set<string>()
  #counts = { ...NOTHING }
  #clock = 0

  constructor(options: ForwardOptions) {
    this.#options = options
    this.#complain = createComplaints(options.logger)
    this.#messages = createMessageLog(options.logger)
  }

  get clock(): number {
    return this.#clock
  }

  get topics(): number {
    return this.#topics.size
  }

  /** Handles a message from a publisher: `[topic, body]`. */
  publication(frames: Buffer[]): void {
    if (frames.length !== 2) {
      this.#counts.malformed++
      this.#complain('dropped a publication: a topic and a body were expected', { frames: frames.length })
      return
    }
    this.#counts.publications++
    this.forwarded++
    const body = frames[1]!
    this.#counts.bytes += body.length
    const sent = lastClock(body, 'sent')
    if (sent === null) this.#hearStranger(body)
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
  #hearStranger(body: Buffer): void {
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
      this.#complain('dropped a subscription', { frames: frames.length, bytes: frame?.length ?? 0 })
      return
    }
    const subscribe = frame![0] === SUBSCRIBE
    const topic = frame!.subarray(1)
    if (topic.subarray(0, WELCOME.length).equals(WELCOME)) {
      if (subscribe) this.#welcome(topic)
      return
    }
    if (!this.#keep(topic.toString('latin1'), subscribe)) return
    this.#counts.subscriptions++
    this.#options.toPublishers([frame!])
  }

  /** Logs the counts since the last summary, unless all are zero. */
  summarise(): void {
    if (Object.values(this.#counts).every((count) => count === 0)) return
    this.#options.logger.info({ ...this.#counts, topics: this.#topics.size }, 'publications')
    this.#counts = { ...NOTHING }
  }

  /** Records or removes a topic. @returns whether the publishers must be told */
  #keep(key: string, subscribe: boolean): boolean {
    if (!subscribe) return this.#topics.delete(key)
    if (this.#topics.has(key)) return false
    if (this.#topics.size >= MAX_TOPICS) {
      this.#complain('too many topics: a subscription was ignored', { topics: MAX_TOPICS })
      return false
    }
    this.#topics.add(key)
    return true
  }

  /**
   * Answers a welcome subscription (platform/sockets/welcome.ts). Only the client that asked has subscribed to this
   * topic.
   */
  #welcome(topic: Buffer): void {
    this.#clock = tick(this.#clock)
    const body = encode({ type: 'welcome', timestamp: Date.now(), clock: this.#clock })
    this.#messages?.sent('proxy>client', body, this.#clock)
    this.#options.toSubscribers([topic, body])
  }
}
