/** Removes the subject of an erasure from the state. A compaction removes it from the files. */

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
 * It is deterministic, and a repetition changes nothing. Sets of names are replaced, so a snapshot that is being
 * written keeps the old ones.
 */
export function forget(state: ErasableState, subject: Subject, now: number): void {
  if (subject.kind === 'message') forgetMessage(state, subject.message, now)
  else if (subject.kind === 'key') forgetKey(state, subject.channel, subject.key, now)
  else if (subject.kind === 'schedule') forgetSchedule(state.queues.schedules, subject.schedule, subject.channel)
  else if (subject.kind === 'user') {
    const { user, own } = subject
    // K13: what others have made under the name stays.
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
  dropOrphans(state, now)
  wakeParents(state, now)
}

/** A compaction has taken an erasure up. Servers that did not know of it yet may have brought its subject back. */
export function forgetAgain(state: ErasableState, subject: Subject, now: number): void {
  forget(state, subject, now)
  if (subject.kind === 'user') state.claims.delete(subject.user)
}

/** K6: after this, no channel's tail has a message that the compaction may remove, and that a later queue could get. */
export function beginCompaction(state: ErasableState): void {
  for (const channel of state.queues.channels.values()) trimTail(state, channel)
}
