/**
 * Removes the subject of an erasure from the replicated state, by calling each module that may contain it. A subject is
 * a message, a key of a channel, a channel, a schedule or a user. Every server does this when it applies the erasure's
 * event. A later compaction removes the subject's lines from the log files.
 */

import { BELONGINGS, type Subject } from '../protocol/storage.ts'
import { forgetAccount } from './accounts/forget.ts'
import type { AccountState } from './accounts/state.ts'
import type { ChannelState } from './channels/state.ts'
import { forgetMusic } from './course/music/forget.ts'
import type { MusicState } from './course/music/state.ts'
import { forgetDeclared } from './declared.ts'
import { forgetEnd } from './ends.ts'
import { trimTail } from './queues/feed.ts'
import { forgetChannel, forgetKey, forgetMessage } from './queues/forget.ts'
import { forgetRoutes } from './queues/listeners/state.ts'
import { forgetSchedule } from './queues/schedules/state.ts'
import type { QueueState, RouteState } from './queues/types.ts'
import { wakeParents } from './queues/waits/parking.ts'
import { dropOrphans } from './queues/workflows/cascade.ts'

export { forgetUploads } from './queues/uploads/state.ts'

export type ErasableState = AccountState & ChannelState & MusicState & QueueState & RouteState

/**
 * This is deterministic, and a repetition changes nothing. Sets of names are replaced and not changed, so a snapshot
 * that is being written keeps the old ones.
 */
export function forget(state: ErasableState, subject: Subject, now: number): void {
  if (subject.kind === 'message') forgetMessage(state, subject.message, now)
  else if (subject.kind === 'key') forgetKey(state, subject.channel, subject.key, now)
  else if (subject.kind === 'schedule') forgetSchedule(state.queues.schedules, subject.schedule, subject.channel)
  else if (subject.kind === 'user') {
    const { user, own } = subject
    // Users who erase themselves (`own`) leave what others made under the name before it had a password (K13). The
    // claim says whether the user created the name, and what the user has changed since.
    const claim = own && state.claims.get(user)
    forgetAccount(state, user, claim?.isNew === false)
    forgetMusic(state, user, claim?.changed ?? BELONGINGS)
    if (own === undefined) state.claims.delete(user)
  } else {
    forgetChannel(state, subject.channel)
    forgetEnd(state, subject.channel)
    forgetDeclared(state, subject.channel)
    forgetRoutes(state, subject.channel)
    state.channels = state.channels.without(subject.channel)
    state.storage.policies.channels.delete(subject.channel)
  }
  // The erased jobs may have been the parents or the steps of workflows.
  dropOrphans(state, now)
  wakeParents(state, now)
}

/**
 * Call this when a compaction includes an erasure. A server that did not know of the erasure yet may have accepted a
 * write that brought its subject back.
 */
export function forgetAgain(state: ErasableState, subject: Subject, now: number): void {
  forget(state, subject, now)
  if (subject.kind === 'user') state.claims.delete(subject.user)
}

/**
 * Trims each channel's tail, which is its newest messages in memory. A queue that is created later must not get a
 * message from there that the compaction may remove from the files (K6).
 */
export function beginCompaction(state: ErasableState): void {
  for (const channel of state.queues.channels.values()) trimTail(state, channel)
}
