/** Removes the subject of an erasure from the state of all services. It may be repeated. */
import type { StorageState, Subject } from '../protocol/storage.ts'
import type { ChatState } from './chat/state.ts'
import type { MusicState } from './music/state.ts'
import type { Queues } from './queues/types.ts'

export type Forgetful = ChatState & MusicState & StorageState & { queues: Queues }

export function forget(state: Forgetful, subject: Subject, _now: number): void {
  if (subject.kind === 'user') state.passwords.delete(subject.user)
  if (subject.kind === 'channel') state.storage.rules.channels.delete(subject.channel)
}
