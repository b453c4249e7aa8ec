/** All that differs between a client's queue and the delay queue, whose role is in delays.ts. */
import type { Data } from '../../../protocol/envelope.ts'
import { counts } from '../counts.ts'
import type { Message } from '../message.ts'
import type { Consumer } from './consumers.ts'
import { deadLetterOf } from './dead-letters.ts'

export type Role = {
  /** Whether each message leaves as a letter as soon as it is ready. No TTL applies then. */
  readonly forwardsAll: boolean
  /** The consumer that the queue has from its beginning. */
  readonly consumer?: Consumer
  /** What the log calls one of its letters. */
  readonly noun: string
  /** The fields that name the queue in the log. */
  logFields(queue: string): Data
  /** Adds what only its jobs have. */
  completeJob?(job: Data, message: Message): Data
  letterOf: typeof deadLetterOf
  countDropped(letters: number): void
  onNoRoute?(vhost: string, letter: Message): void
}

export const CLIENT_ROLE: Role = {
  forwardsAll: false,
  noun: 'dead letter',
  logFields: (queue) => ({ queue }),
  letterOf: deadLetterOf,
  countDropped(letters) {
    counts.dropped.dead_letter += letters
  },
}
