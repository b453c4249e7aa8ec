import { isLargeBody } from '../limits.ts'
import type { Message } from '../message.ts'

/** Keeps what was made of the last message, because a message goes to its queues one after the other. */
export class LastMessage<Made> {
  message: Message | null = null
  made: Made | null = null

  /** No budget counts it, so a large one stays only until the caller's work has ended (D13). */
  keep(message: Message, made: Made): Made {
    this.message = message
    this.made = made
    if (isLargeBody(message.body.length)) queueMicrotask(this.#forget)
    return made
  }

  readonly #forget = (): void => {
    this.message = null
    this.made = null
  }
}
