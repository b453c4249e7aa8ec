/** What Compasso's own queues and its exchange need of the virtual host. */
import type { ThrottledWarn } from '../../../platform/logger/throttled-warnings.ts'
import type { LargeBodies } from '../large/bodies.ts'
import type { LostKeyCopies } from '../lost-keys/copies.ts'
import type { Message } from '../message.ts'
import type { MessageMemory } from '../message-memory.ts'
import type { Queue } from '../queues/queue.ts'
import type { Exchanges } from '../routing/exchanges.ts'

export type OwnHost = {
  readonly exchanges: Exchanges
  readonly queues: ReadonlyMap<string, Queue>
  readonly copies: LostKeyCopies
  readonly memory: MessageMemory
  readonly bodies: LargeBodies
  readonly warn: ThrottledWarn
  route(message: Message, keys: readonly string[]): Queue[]
  /** Whether a binding of this exchange outlives the term. */
  hasSavedBinding(source: string): boolean
}
