/** Where the messages of a queue are: in the listener's memory, or in the cluster. queue.ts does all the rest. */
import type { Message } from '../message.ts'

/** When a message entered its queue, by the store's clock, and the ms of its own `expiration` or infinity. */
export type Dated = { n: number; time: number; ttl: number }

/** A message that has been taken. `attempt` is 1 the first time. */
export type Entry = Dated & { message: Message; attempt: number }

/** Called once, with why the message was not stored, or with null. */
export type Stored = (failure: string | null) => void

/** A dead letter, and a queue that gets it. */
export type Forward = { store: Store; message: Message }

export type Ending =
  /** `result` says why, unless it was acked. Each of `forwards` is stored too, if possible in the same write. */
  | { how: 'done'; result?: string; forwards?: readonly Forward[] }
  /** Both return it to its old place, but `released` does not count the attempt. */
  | { how: 'requeued' | 'released' }

export type TakeOptions = {
  /** It takes no message with a higher number. */
  upto?: number
  /** With this, it waits for a message until the signal is aborted. */
  hurry?: AbortSignal
}

/** What a store tells its queue. */
export type StoreEvents = {
  onArrived(message: Message): void
  /** Somebody else may have deleted or replaced it. A count decides. */
  onDoubt(): void
  /** Somebody else has deleted it. */
  onGone(): void
}

export type Store = {
  /** Whether others can add messages, so that only a `take` that waits finds them all. */
  readonly isShared: boolean
  /** The ready messages, with those that are being stored. It is a guess if the store is shared; `count` corrects it. */
  readonly length: number
  now(): number
  /** Why a message cannot be stored, or null. */
  whyNot(message: Message): string | null
  /** Messages keep the order of the calls. */
  put(message: Message, then: Stored): void
  /** Only one call at a time. */
  take(max: number, options?: TakeOptions): Promise<Entry[]>
  /** It never rejects. */
  finish(n: number, ending: Ending): Promise<void>
  /** The first few ready messages. */
  head(): Promise<Dated[]>
  count(): Promise<number>
  purge(): Promise<void>
  destroy(): Promise<void>
}

export const priorityOf = ({ properties }: Message, most: number): number =>
  Math.min(properties.priority?.[0] ?? 0, most)

/** Stores dead letters one by one. One that cannot be stored is lost, as in RabbitMQ. */
export const putAll = (forwards: readonly Forward[]): Promise<unknown> =>
  Promise.all(forwards.map(({ store, message }) => new Promise((resolve) => store.put(message, resolve))))
