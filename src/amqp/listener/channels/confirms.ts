/** Publisher confirms. Those of one tick become one frame, as far as no earlier publish is still under way. */
import { counts } from '../counts.ts'
import type { ChannelContext } from './context.ts'

const ascending = (a: number, b: number): number => a - b

export class Confirms {
  readonly #channel: ChannelContext
  #last = 0
  /** Every publish before this one has its answer, and so have those in `#answered`. */
  #oldest = 1
  readonly #answered = new Set<number>()
  #stored: number[] = []
  #isSorted = true

  constructor(channel: ChannelContext) {
    this.#channel = channel
  }

  nextTag(): number {
    counts.confirms.expected++
    return ++this.#last
  }

  ack(tag: number): void {
    counts.confirms.acked++
    this.#isSorted &&= tag > (this.#stored.at(-1) ?? 0)
    // This comes before the reply to a method that has waited for the publish.
    if (this.#stored.push(tag) === 1) queueMicrotask(this.#sendAcks)
  }

  nack(tag: number): void {
    this.#sendAcks()
    this.#channel.send('BasicNack', { deliveryTag: tag, multiple: false, requeue: false })
    this.#note(tag)
  }

  #note(tag: number): void {
    if (tag !== this.#oldest) this.#answered.add(tag)
    else for (this.#oldest++; this.#answered.delete(this.#oldest);) this.#oldest++
  }

  readonly #sendAcks = (): void => {
    const tags = this.#isSorted ? this.#stored : this.#stored.sort(ascending)
    this.#isSorted = true
    this.#stored = []
    for (let at = 0; at < tags.length; at++) this.#note(tags[at]!)
    let early = tags.length
    while (early > 0 && tags[early - 1]! >= this.#oldest) early--
    if (early > 0) this.#channel.send('BasicAck', { deliveryTag: tags[early - 1], multiple: early > 1 })
    for (let at = early; at < tags.length; at++)
      this.#channel.send('BasicAck', { deliveryTag: tags[at], multiple: false })
  }
}
