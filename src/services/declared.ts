/**
 * Tracks which channels are *declared*, which means that they store the messages of an AMQP queue, for which RabbitMQ's
 * permissions hold, and whose name a scrape without a token does not get.
 * Nearly all declared channels are recognised by their retention policy, which the AMQP listener has set. The set
 * `policies.declared` has the others: those that a native program had first, and those whose policy an operator has
 * replaced. Stored events may have the mark `outsider`, which release 0.5.0 gave to those of *anonymous clients*.
 */

import type { Data } from '../protocol/envelope.ts'
import type { StorageState } from '../protocol/storage.ts'
import { declaresChannels } from '../upgrade/stored-rules.ts'
import { isPlain, lookOf, spellingOf } from './look-alikes.ts'
import type { QueueState } from './queues/types.ts'

/** The form of the channel names that the listener derives from AMQP names (platform/text/amqp-names.ts). */
const HASHED_NAME = /^amqp\..*~[0-9a-f]{16}$/

export function isDeclaredChannel({ storage: { policies } }: StorageState, channel: string): boolean {
  // A channel that was just removed as unused (`ended`) still counts, because a late message may bring it back.
  const policy = policies.channels.get(channel) ?? policies.ended?.channels.get(channel)
  return policy?.byListener === true || policies.declared?.has(channel) === true || HASHED_NAME.test(channel)
}

/** Whether a name, in any Unicode spelling, is that of a declared channel, or of a queue that reads one. */
export function isDeclared(state: QueueState, name: string): boolean {
  const isDeclaredAsSpelt = (spelling: string): boolean => {
    const queue = state.queues.byName.get(spelling)
    return isDeclaredChannel(state, spelling) || (queue !== undefined && isDeclaredChannel(state, queue.channel.name))
  }
  if (isDeclaredAsSpelt(name) || isDeclaredAsSpelt(state.channels.spelt(name))) return true
  // A name that only looks like a hashed one counts too, because a channel with that name would keep the listener from
  // creating the real channel.
  return (
    !isPlain(name) && ([name.normalize(), spellingOf(name)].some(isDeclaredAsSpelt) || HASHED_NAME.test(lookOf(name)))
  )
}

/** Records that an existing channel is declared. It stays so until it is removed or erased. */
export function noteDeclared(state: Pick<QueueState, 'channels'> & StorageState, channel: unknown): void {
  if (!declaresChannels(state.level) || typeof channel !== 'string') return
  if (isDeclaredChannel(state, channel) || !state.channels.has(channel)) return
  const { policies } = state.storage
  policies.declared ??= new Set()
  policies.declared.add(channel)
}

/**
 * Call this when an event has set up a queue or a schedule on a channel.
 * - If an anonymous client did that, the channel goes into `ofOutsiders`, and so does the channel that gets the reports
 *   of its dead jobs (`dead_to`).
 * - If the listener did that (only its events have a `term`) and asked for no policy (`keep_ms`), no policy marks the
 *   channel. So it is recorded as declared, unless it is in `ofOutsiders`.
 */
export function noteSetUp(state: QueueState, channel: unknown, { outsider, dead_to, term, keep_ms }: Data): void {
  if (!declaresChannels(state.level) || typeof channel !== 'string') return
  const { policies } = state.storage
  if (outsider === true) {
    policies.ofOutsiders ??= new Set()
    policies.ofOutsiders.add(channel)
    if (typeof dead_to === 'string' && dead_to !== '') policies.ofOutsiders.add(dead_to)
  } else if (term != null && keep_ms == null && !policies.ofOutsiders?.has(channel)) noteDeclared(state, channel)
}

export function forgetDeclared({ storage: { policies } }: StorageState, channel: string): void {
  for (const marks of ['declared', 'ofOutsiders'] as const)
    if (policies[marks]?.delete(channel) && policies[marks].size === 0) delete policies[marks]
}

/**
 * Whether an anonymous client's event names something that became declared after its request was checked. Such an event
 * must have no effect.
 */
export const namesNewlyDeclared = ({ outsider, queue, channel, dead_to }: Data, state: QueueState): boolean =>
  outsider === true && [queue, channel, dead_to].some((name) => typeof name === 'string' && isDeclared(state, name))
