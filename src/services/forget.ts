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
import { forgetInQueues } from './queues/index.ts'
import type { QueueState, RouteState } from './queues/types.ts'

export type ErasableState = AccountState & ChannelState & MusicState & QueueState & RouteState

/**
 * Removes the subject. This is deterministic, and a repetition changes nothing. Sets of names are replaced and not
 * changed, so a snapshot that is being written keeps the old ones.
 * @param byUser whether a user or a program has asked for the erasure, rather than an operator
 */
export function forget(state: ErasableState, subject: Subject, now: number, byUser = false): void {
  forgetInQueues(state, subject, now, byUser)
  if (subject.kind === 'user') {
    const { user, own } = subject
    // Users who erase themselves (`own`) must leave what others made under the name before it had a password (invariant
    // K13 in compaction/INVARIANTS.md). So the name stays in the list unless the user created it (`isNew`), and only
    // the belongings (playlists, profile) that the user has changed go. The user's *claim* records both facts. It stays
    // until `forgetAgain`, which needs it too.
    const claim = own && state.claims.get(user)
    forgetAccount(state, user, claim?.isNew === false)
    forgetMusic(state, user, claim?.changed ?? BELONGINGS)
    if (own === undefined) state.claims.delete(user)
  } else if (subject.kind === 'channel') {
    forgetEnd(state, subject.channel)
    forgetDeclared(state, subject.channel)
    state.channels = state.channels.without(subject.channel)
    state.storage.policies.channels.delete(subject.channel)
  }
}

/**
 * Call this when a compaction includes an erasure. A server that did not know of the erasure yet may have accepted a
 * write that brought its subject back.
 */
export function forgetAgain(state: ErasableState, subject: Subject, now: number, byUser: boolean): void {
  forget(state, subject, now, byUser)
  if (subject.kind === 'user') state.claims.delete(subject.user)
}

/**
 * Call this when a compaction is proposed. It trims each channel's tail, which is its newest messages in memory. A
 * queue that is created later must not get a message from the tail that the compaction may remove from the files (K6).
 */
export function beginCompaction(state: ErasableState): void {
  for (const channel of state.queues.channels.values()) trimTail(state, channel)
}
