/**
 * A *message* is the few numbers that a queue needs from a stored line of its channel in order to make a job of it. A
 * queue that keeps up with its channel gets each message from the line itself, when the line is applied. A queue that
 * has fallen behind gets it later from a *load row*, a list of numbers in a `load` event (load.ts). This file has both
 * conversions. Lines and rows may contain anything, because a faulty server may have made them, so an invalid value
 * counts as absent. An extension also counts as absent below its feature level.
 */

import type { Data } from '../../protocol/envelope.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import { hashOf } from '../../protocol/hash.ts'
import { type ExtensionOptions, SENDER_EXTENSIONS } from '../../protocol/job-fields.ts'
import { isCount } from '../../protocol/replica.ts'

/**
 * `n` is the position of the line, and `key` is a hash. `key` and `due` are 0 if the line has none. The state file
 * stores messages as JSON. So the priority and the later fields, the *extensions* of protocol/job-fields.ts, are left
 * out while they are 0, so the bytes of a state without them do not change.
 */
export type Message = {
  n: number
  bytes: number
  time: number
  key: number
  due: number
  priority?: number
} & ExtensionOptions

/**
 * The `bytes` of a message whose payload is stored in pieces. No line is that long, and it exceeds the size limit of a
 * lease, so such a job is always leased alone (invariant H6 in uploads/README.md).
 */
export const LARGE_BYTES = 1 << 20

/** A load row has position, size, time, key, due time and priority, and then the extensions. */
const FIRST_EXTENSION_COLUMN = 6

export const isLarge = (message: Message | undefined): boolean => message?.bytes === LARGE_BYTES

/** The hash by which queues know a job's key, or 0 for no key. */
export const keyOf = (key: unknown): number => (typeof key === 'string' ? hashOf(key) : 0)

const countUpTo = (max: number, value: unknown): number => (isCount(value) && value <= max ? value : 0)

/** The priority that the sender gave. */
export const priorityOf = (line: Data): number => countUpTo(FROZEN.priority, line.priority)

/** The priority by which a queue orders the job. The AMQP listener states a negative one in the field `yields`. */
function signedPriorityOf(line: Data): number {
  const negated = line.key === undefined ? countUpTo(FROZEN.priority, line.yields) : 0
  return priorityOf(line) || 0 - negated
}

/**
 * An *urgent* message becomes a job at once, even if its queue has not loaded earlier messages yet. A message with a
 * key is never urgent, because it must not overtake the earlier jobs of its key.
 */
export const isUrgent = ({ key, priority = 0 }: Message): boolean => priority > 0 && key === 0

export const isUrgentLine = (line: Data): boolean => line.key === undefined && priorityOf(line) > 0

/**
 * A *follow-up* was sent by another write (`with`), and was never checked against a memory limit. The jobs of a list in
 * `enqueue` have `with` too, but they were checked, and their `index` tells them apart.
 */
export const isFollowUpLine = (line: Data): boolean => line.with !== undefined && line.index === undefined

function withPriority(message: Message, priority: number): Message {
  const isValidNegative = priority < 0 && priority >= -FROZEN.priority && message.key === 0
  return priority > 0 || isValidNegative ? { ...message, priority } : message
}

/** @param level the feature level at the line's position */
export function messageOfLine(n: number, lineBytes: number, time: number, line: Data, level: number): Message {
  const { key, due } = line
  const bytes = line.large === undefined ? lineBytes : LARGE_BYTES
  const priority = signedPriorityOf(line)
  const message = withPriority({ n, bytes, time, key: keyOf(key), due: isCount(due) ? due : 0 }, priority)
  for (const { field, name, max, since } of SENDER_EXTENSIONS)
    if (level >= since && countUpTo(max, line[name]) > 0) Object.assign(message, { [field]: line[name] })
  return message
}

const extensionsOf = (line: Data): number[] => SENDER_EXTENSIONS.map(({ name, max }) => countUpTo(max, line[name]))

/** The numbers of a load row after position, size and time. Most lines need none. */
export function loadRowTailOf(line: Data): number[] {
  const { key, due } = line
  const priority = signedPriorityOf(line)
  for (const { name } of SENDER_EXTENSIONS)
    if (line[name] !== undefined) return [keyOf(key), isCount(due) ? due : 0, priority, ...extensionsOf(line)]
  if (key === undefined && due === undefined && priority === 0) return []
  return [keyOf(key), isCount(due) ? due : 0, ...(priority !== 0 ? [priority] : [])]
}

/** A row has its position and time as differences from the row before, so the caller passes the sums. */
export function messageOfLoadRow(n: number, time: number, row: readonly number[], level: number): Message {
  const [, bytes, , key = 0, due = 0, rowPriority = 0] = row
  const priority = Math.min(rowPriority, FROZEN.priority)
  const message = withPriority({ n, bytes: bytes!, time, key, due }, priority)
  let column = FIRST_EXTENSION_COLUMN
  for (const { field, max, since } of SENDER_EXTENSIONS) {
    const value = countUpTo(max, row[column++])
    if (level >= since && value > 0) Object.assign(message, { [field]: value })
  }
  return message
}
