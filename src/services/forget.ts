/** Removes the subject of an erasure from the state. A compaction removes it from the files. */

import { FROZEN } from '../protocol/frozen.ts'
import { BELONGINGS, type Belonging, type Subject } from '../protocol/storage.ts'
import type { ChatState } from './accounts/state.ts'
import type { MusicState } from './course/music/state.ts'
import { forgetDeclared } from './declared.ts'
import { forgetEnd } from './ends.ts'
import { isAscii, skeletonOf } from './look-alikes.ts'
import { trimTail } from './queues/feed.ts'
import { forgetChannel, forgetKey, forgetMessage } from './queues/forget.ts'
import { forgetRoutes } from './queues/listeners/state.ts'
import { forgetSchedule } from './queues/schedules/state.ts'
import type { QueueState, RouteState } from './queues/types.ts'
import { wakeParents } from './queues/waits/parking.ts'
import { dropOrphans } from './queues/workflows/cascade.ts'

export { forgetUploads } from './queues/uploads/state.ts'

export type ErasableState = ChatState & MusicState & QueueState & RouteState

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

/** Tokens are signed with the hash, and a new password gets a new salt. So the old tokens never come back. */
function forgetAccount(state: ChatState, user: string, keepsName: boolean): void {
  if (!state.users.has(user)) return
  if (!keepsName) state.users = state.users.without(user)
  if (state.passwords.delete(user)) state.passwordChanges++
  const skeleton = skeletonOf(user)
  if (state.skeletons.has(skeleton) && !isNeeded(state, skeleton)) state.skeletons = state.skeletons.without(skeleton)
}

function isNeeded({ users, passwords }: ChatState, skeleton: string): boolean {
  for (const user of passwords.keys()) if (skeletonOf(user) === skeleton) return true
  for (let index = 0; index < users.size; index++) {
    const user = users.at(index)
    if (!isAscii(user) && user.length <= FROZEN.nameLength && skeletonOf(user) === skeleton) return true
  }
  return false
}

/** The counts of plays stay, because they name no user. */
function forgetMusic(state: MusicState, user: string, what: readonly Belonging[]): void {
  if (what.includes('playlists')) {
    state.playlists.old.keep(user)
    state.playlists.delete(user)
    state.playlistsCreated.delete(user)
  }
  if (what.includes('profile')) state.profiles = state.profiles.without(user)
  if (!state.playlistsCreated.has(user) && state.profiles.get(user) === null)
    state.writers = state.writers.without(user)
}
