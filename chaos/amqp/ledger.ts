/** What the AMQP clients of a run have done, and what they were told. */

/** A fanout copies each message to `left` and `right`. What a consumer of `left` rejects goes to `dead`. */
export const FANOUT = { exchange: 'both', queues: ['left', 'right'] } as const
export const DEAD_LETTERS = { from: 'left', to: 'dead' } as const
export const QUEUES: readonly string[] = [...FANOUT.queues, DEAD_LETTERS.to]

/** Each consumer's channel first publishes its name here. The term of that line is the term of the channel. */
export const GREETINGS = 'greetings'

/** The channel has published the bodies `bodyOf(name, 0)` to `bodyOf(name, sent - 1)`. */
export type PublisherChannel = { name: string; sent: number; confirmed: number[] }

export const bodyOf = (channel: string, index: number): string => `${channel}/${index}`

export type Answer = 'ack' | 'requeue' | 'reject'

/** Times count the events of the ledger. `answer` is null for a message that the channel has kept until its end. */
export type Delivery = { body: string; redelivered: boolean; at: number; answer: Answer | null }

/** `closedAt` is the time of `channel.close-ok`, if that has come. */
export type ConsumerChannel = { name: string; queue: string; deliveries: Delivery[]; closedAt: number | null }

export type Ledger = { publishers: PublisherChannel[]; consumers: ConsumerChannel[] }
