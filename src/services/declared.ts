/**
 * A11 of server/accounts: which channels hold the messages of AMQP queues. Nearly all have a policy that says so. The
 * state lists the others: those that a native program had first, and those whose policy an operator has replaced.
 */
import type { Data } from '../protocol/envelope.ts'
import { LEVELS } from '../protocol/levels.ts'
import type { StorageState } from '../protocol/storage.ts'
import { isPlain, lookOf, spellingOf } from './look-alikes.ts'
import type { QueueState } from './queues/types.ts'

/** The form of the names that the listener makes (platform/text/amqp-names.ts). */
const HASHED = /^amqp\..*~[0-9a-f]{16}$/

export function isDeclaredChannel({ storage: { policies } }: StorageState, channel: string): boolean {
  const policy = policies.channels.get(channel) ?? policies.ended?.channels.get(channel)
  return policy?.byListener === true || policies.declared?.has(channel) === true || HASHED.test(channel)
}

/** Whether a name, in any spelling, is that of such a channel or of a queue that reads one. */
export function isDeclared(state: QueueState, name: string): boolean {
  const isExactly = (one: string): boolean => {
    const queue = state.queues.byName.get(one)
    return isDeclaredChannel(state, one) || (queue !== undefined && isDeclaredChannel(state, queue.channel.name))
  }
  if (isExactly(name) || isExactly(state.channels.spelt(name))) return true
  // The twin of a hashed name would keep the listener from using that name.
  return !isPlain(name) && ([name.normalize(), spellingOf(name)].some(isExactly) || HASHED.test(lookOf(name)))
}

/** The mark ends with its channel. */
export function noteDeclared(state: Pick<QueueState, 'channels'> & StorageState, channel: unknown): void {
  if (state.level < LEVELS.declaredChannels || typeof channel !== 'string') return
  if (isDeclaredChannel(state, channel) || !state.channels.has(channel)) return
  const { policies } = state.storage
  policies.declared ??= new Set()
  policies.declared.add(channel)
}

/**
 * Call this when an event has set a queue or a schedule. What an outsider has set up would go on reading or feeding
 * the channel. Any other channel becomes declared when the listener sets its queue without asking for a policy.
 */
export function noteSetUp(state: QueueState, channel: unknown, { outsider, dead_to, term, keep_ms }: Data): void {
  if (state.level < LEVELS.declaredChannels || typeof channel !== 'string') return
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

/** A12: whether an outsider's event names something that was declared while the event was on its way. */
export const isTooLate = ({ outsider, queue, channel, dead_to }: Data, state: QueueState): boolean =>
  outsider === true &&
  state.level >= LEVELS.declaredChannels &&
  [queue, channel, dead_to].some((name) => typeof name === 'string' && isDeclared(state, name))
