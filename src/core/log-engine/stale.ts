/**
 * Recognises *stale* batches of events in the external log. A server may be paused between making an event and
 * appending it, for as long as a whole erasure of data takes. The event would then bring erased text back, even if only
 * as a duplicate in `skipped.jsonl`. So each batch says at which position it was `made`, and the state has a *barrier*,
 * the position of the last erasure or similar change that a maker must have known. A batch from before the barrier
 * counts as empty, and its clients are told to try again (invariant L11 in src/core/log-engine/README.md).
 *
 * The same goes for a batch from before the *rise* of the feature level at which request ids came to belong to their
 * client keys (invariant U6 in src/protocol/levels.ts).
 */
import { UNAVAILABLE } from '../writes/answers.ts'
import { positionOfRise } from '../writes/upgrade/shared-ids.ts'
import type { LogRecord } from './record.ts'
import type { Follower, Member } from './state.ts'

const TOO_LATE = UNAVAILABLE('this server was behind the others')

const isMadeBefore = (record: LogRecord, position: number): boolean =>
  record.type === 'batch' && record.logs.length > 0 && (record.made ?? 0) < position

export const isBeforeBarrier = ({ app, state }: Follower, record: LogRecord): boolean =>
  isMadeBefore(record, app.compactable?.barrier(state) ?? 0)

export const isStale = (follower: Follower, record: LogRecord): boolean =>
  isBeforeBarrier(follower, record) || isMadeBefore(record, positionOfRise(follower))

/** The events that wait behind a stale batch go too, so that the origin's numbers have no gap. */
export function dropOwnEvents(follower: Follower, member: Member): void {
  follower.events = member.events
  follower.queue.length = 0
  follower.queuedBytes = 0
  for (const { replyTos } of follower.waiters.values())
    for (const replyTo of replyTos)
      follower.effects.push({ type: 'reply', replyTo, outcome: TOO_LATE, position: follower.position })
  follower.waiters.clear()
}
