/**
 * Removes the channels of deleted queues from the replicated state, so that temporary queues leave nothing behind. A
 * channel *ends* when a queue has created it, nothing uses it any more, and all its lines (its events in the log files)
 * have expired (invariant K22 in compaction/INVARIANTS.md). That happens during a compaction, which one server proposes
 * and a majority agrees on, and which rewrites the files. A message that arrives meanwhile must not be lost (K23):
 *
 * 1. The compaction finds the channels that may end (compaction/channels.ts). Its events name them by their indexes in
 *    `channels`, so that these lines contain no name that might have to be erased.
 * 2. When the servers agree on the compaction, the channels that nobody has used since its proposal move to
 *    `policies.ended`.
 * 3. A server that had not seen step 2 may have accepted a message. That message brings the channel back, with its
 *    policy.
 * 4. When a later proposal says that all servers know of the end, the state forgets the channels.
 *
 * A channel whose last queue was deleted is in the set `queueless`. A `publish` after that shows that a program uses
 * the channel without a queue. The channel then moves to the set `published`, never ends, and loses the
 * built-in retention policy, which is only for jobs.
 */

import type { ChannelFacts, PendingCompaction, StorageState } from '../protocol/storage.ts'
import { endsChannels, keepsPublishedChannels } from '../upgrade/stored-rules.ts'
import { forgetDeclared } from './declared.ts'
import { SpeltNames } from './look-alikes.ts'
import { forgetDedupes } from './queues/dedupe-names.ts'
import { removeRoute } from './queues/listeners/state.ts'
import type { QueueState, RouteState } from './queues/types.ts'
import { visitLinks } from './queues/waits/step-packing.ts'

/** The names of closed jobs end with a compaction too, or with a server's event about its memory. */
export { expireClosedNames } from './queues/name-keeping.ts'
export { applyLimits } from './queues/stated-limits.ts'

/**
 * Tells a compaction which channels exist and which are in use, and the oldest step that each must keep. A step is a
 * job whose parent job may still need its result, and `visitLinks` visits all of them.
 */
export function channelFactsOf({ channels, queues, storage: { policies } }: QueueState): ChannelFacts {
  const firstSteps = new Map<string, number>()
  visitLinks(queues, (n, _, queue) => {
    const channel = channels.spelt(queue)
    firstSteps.set(channel, Math.min(n, firstSteps.get(channel) ?? n))
  })
  const inUse = new Set([...queues.channels.keys(), ...firstSteps.keys()])
  for (const { settings } of queues.byName.values()) if (settings.dead_to) inUse.add(settings.dead_to)
  for (const { channel } of queues.schedules.byId.values()) inUse.add(channel)
  for (const { channel } of queues.uploads.open.values()) inUse.add(channel)
  // A retention policy without `asked` is an operator's, and shows that the operator wants the channel.
  for (const [channel, { asked }] of policies.channels) if (!asked) inUse.add(channel)
  for (const channel of policies.published ?? []) inUse.add(channel)
  return {
    count: channels.size + (policies.ended?.channels.size ?? 0),
    exists: (name) => channels.has(name) || policies.ended?.channels.has(name) === true,
    indexOf: (name) => channels.indexOf(name),
    inUse,
    firstSteps,
  }
}

/** Whether any channel may be about to end, so that messages must be passed to `noteMessage`. */
export const mayEndChannels = ({ level, storage }: StorageState): boolean =>
  endsChannels(level) &&
  (storage.pending !== null || storage.policies.ended !== undefined || storage.policies.queueless !== undefined)

export const hasJustEnded = ({ storage }: StorageState, channel: string): boolean =>
  storage.policies.ended?.channels.has(channel) === true

/** Takes a channel out of `queueless` and `published`. An empty set becomes undefined, so that snapshots omit it. */
function forgetDeletion({ storage: { policies } }: StorageState, channel: string): void {
  for (const marks of ['queueless', 'published'] as const)
    if (policies[marks]?.delete(channel) && policies[marks].size === 0) policies[marks] = undefined
}

function forgetBuiltInPolicy({ storage: { policies } }: StorageState, channel: string): void {
  if (policies.builtIn?.delete(channel) && policies.builtIn.size === 0) policies.builtIn = undefined
}

function forgetPast(state: StorageState, channel: string): void {
  const { policies } = state.storage
  forgetDeletion(state, channel)
  if (policies.deletions?.delete(channel) && policies.deletions.size === 0) policies.deletions = undefined
  forgetBuiltInPolicy(state, channel)
}

/** Call this when a channel is created or erased. */
export function forgetEnd(state: StorageState, channel: string): void {
  state.storage.policies.ended?.channels.delete(channel)
  forgetPast(state, channel)
}

/** Call this when a queue of the channel has been deleted. It does nothing while the channel has other queues. */
export function noteDeletedQueue({ level, queues, storage: { policies } }: QueueState, channel: string): void {
  if (!keepsPublishedChannels(level) || queues.channels.has(channel)) return
  policies.queueless ??= new Set()
  policies.queueless.add(channel)
}

/** Call this when a channel gets a queue. */
export function noteUse(state: QueueState, channel: string): void {
  forgetDeletion(state, channel)
  cancelEnd(state, channel)
}

/** Keeps the pending compaction from ending a channel, and takes it off the list of those that have just ended. */
function cancelEnd(state: QueueState, channel: string): void {
  const { pending, policies } = state.storage
  policies.ended?.channels.delete(channel)
  if (pending === null || !endsChannels(state.level) || !state.channels.has(channel)) return
  pending.used ??= {}
  pending.used[state.channels.indexOf(channel)] = true
}

/**
 * Call this for each message of a channel without a queue. It brings back a channel that has just ended.
 * @param isFollowUp whether another event has caused the message. A reply or a scheduled job may just have come late,
 *   so it does not show that a program still uses the channel.
 */
export function noteMessage(state: QueueState, channel: unknown, isFollowUp: boolean): void {
  if (typeof channel !== 'string') return
  const { policies } = state.storage
  const policy = policies.ended?.channels.get(channel)
  // Undefined means that the channel has not ended, and null that it has ended and had no policy.
  if (policy !== undefined) state.channels.add(channel)
  if (policy != null) policies.channels.set(channel, policy)
  cancelEnd(state, channel)
  if (isFollowUp || !policies.queueless?.has(channel)) return
  forgetDeletion(state, channel)
  forgetBuiltInPolicy(state, channel)
  policies.published ??= new Set()
  policies.published.add(channel)
}

/**
 * Ends those of the channels with these indexes that are still unused.
 * @param n the position of the event with which the compaction is agreed
 */
export function endChannels(
  state: QueueState & RouteState,
  compaction: PendingCompaction,
  indexes: readonly number[],
  n: number,
): void {
  const { channels, storage } = state
  // If a channel was erased since the proposal, the indexes have shifted and cannot be trusted.
  if (storage.open.some((erasure) => erasure.kind === 'channel' && erasure.n > compaction.n)) return
  const { inUse } = channelFactsOf(state)
  const unused = indexes.filter((index) => index < channels.size && !compaction.used?.[index])
  const names = new Set(unused.map((index) => channels.at(index)).filter((name) => !inUse.has(name)))
  if (names.size === 0) return
  const { policies } = storage
  policies.ended = { n, channels: policies.ended?.channels ?? new Map() }
  for (const name of names) {
    policies.ended.channels.set(name, policies.channels.get(name) ?? null)
    policies.channels.delete(name)
    forgetDedupes(state, name)
  }
  // A route is something that the AMQP listener has stored, such as a binding. It goes with the channel that it names.
  for (const [route, { channel }] of state.routes) if (names.has(channel!)) removeRoute(state, route)
  // The set is replaced and not changed, because a snapshot may be reading it.
  state.channels = new SpeltNames()
  for (const name of channels.toJSON()) if (!names.has(name)) state.channels.add(name)
}

/**
 * Forgets the ended channels once no server can still accept a message for them.
 * @param known a position that every server which can write has reached
 */
export function settleEnds(state: StorageState, known: number): void {
  const { policies } = state.storage
  if (policies.ended === undefined || policies.ended.n > known) return
  // From here on, an event counts only if its server had reached `barrier`, and so knew that these channels have ended.
  state.barrier = Math.max(state.barrier, policies.ended.n)
  for (const channel of policies.ended.channels.keys()) {
    forgetDeclared(state, channel)
    forgetPast(state, channel)
  }
  policies.ended = undefined
}
