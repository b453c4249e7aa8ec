/**
 * L11. A server may be paused between making an event and appending it, for as long as a whole erasure takes. The event
 * would then bring erased text back, even as a repeat in `skipped.jsonl`. So a batch that was made before the state's
 * barrier counts as empty, and its clients are told to try again.
 *
 * U6. The same goes for a batch that was made before ids came to belong to their keys (writes/key-ids.ts).
 */
import { UNAVAILABLE } from '../writes/answers.ts'
import { positionOfRise } from '../writes/key-ids.ts'
import type { LogRecord } from './record.ts'
import type { Follower, Member } from './state.ts'

const TOO_LATE = UNAVAILABLE('this server was behind the others')

const isMadeBefore = (record: LogRecord, position: number): boolean =>
  record.type === 'batch' && record.logs.length > 0 && (record.made ?? 0) < position

export const isBeforeBarrier = ({ app, state }: Follower, record: LogRecord): boolean =>
  isMadeBefore(record, app.compactable?.barrier(state) ?? 0)

export const isStale = (f: Follower, record: LogRecord): boolean =>
  isBeforeBarrier(f, record) || isMadeBefore(record, positionOfRise(f))

/** The events that wait behind a stale batch go too, so that the origin's numbers have no gap. */
export function dropOwnEvents(f: Follower, member: Member): void {
  f.events = member.events
  f.queue.length = 0
  f.queuedBytes = 0
  for (const { replyTos } of f.waiters.values())
    for (const replyTo of replyTos) f.effects.push({ type: 'reply', replyTo, outcome: TOO_LATE, position: f.position })
  f.waiters.clear()
}
