/** Reads and checks messages from other servers. */
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { decode } from '../../protocol/msgpack/codec.ts'
import { type ReplicaMessage, readReplicaMessage } from '../../protocol/replica.ts'
import { readTimekeeping, type TimekeepingEnvelope } from '../../protocol/timekeeping.ts'

/** The maximum size of a message between servers, bytes. */
export const MESSAGE_BYTES = 4 << 20

export type Receivers = {
  onMessage(message: ReplicaMessage): void
  onTimekeeping(envelope: TimekeepingEnvelope): void
}

/** Reads a message and passes it to its receiver. Logs a warning if it is invalid. */
export function receiveMessage(body: Buffer, { onMessage, onTimekeeping }: Receivers, warn: ThrottledWarn): void {
  let value: unknown
  try {
    value = decode(body)
  } catch (error) {
    return warn('a message between servers could not be read', { wrong: (error as Error).message })
  }
  const message = readReplicaMessage(value)
  if (message === null) {
    const envelope = readTimekeeping(value)
    if (envelope !== null) return onTimekeeping(envelope)
    return warn('dropped an invalid message between servers', { bytes: body.length })
  }
  // Events stay in memory until every member has them. The copy lets the rest of the message be released.
  if (message.type === 'events' && 2 * message.lines.length < message.lines.buffer.byteLength)
    message.lines = copyOf(message.lines)
  onMessage(message)
}

function copyOf(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length)
  copy.set(bytes)
  return copy
}
