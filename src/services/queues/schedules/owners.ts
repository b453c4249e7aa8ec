/**
 * Decides who owns a schedule, and who may change it. The *owner* is the client key that set the schedule. A schedule
 * adds jobs only while its owner may send to the channel (invariant Q38 in ../README.md), and a key that may not manage
 * the channel cannot change the schedule of another owner who may still send (Q39).
 *
 * The list of keys is not part of the replicated state, and servers may have different versions of it. So the server
 * that makes an event writes what it knows of the keys into that event, as its `Author`, and all servers decide by
 * that.
 *
 * A key with `--manage` becomes the owner when it sets the schedule, but not when it pauses or resumes it. A key
 * without that right may only repeat the current settings.
 */
import { z } from 'zod'
import { allows, type Caller } from '../../../protocol/rights.ts'
import type { QueueState } from '../types.ts'
import type { Owner, Schedule, Schedules, Standing } from './state.ts'

const owner = z.object({ name: z.string(), key: z.string().optional() })

export const authorSchema = z.object({
  /** The request's key, or null if it had none. A stored event may lack this field. */
  by: owner.nullish(),
  /** Set if that key is only a sender, which may not manage the channel. */
  sender: z.literal(true).optional(),
  /**
   * The old owner, if its claim has *lapsed*: its key has lost the right to send, or was retired and replaced by the
   * request's key, which has the same name.
   */
  lapsed: owner.optional(),
})

export type Author = z.output<typeof authorSchema>

/** Whether the owner may still send to the schedule's channel, by this server's list of keys. */
export const standingOf = (schedules: Schedules, { owner, channel }: Schedule): Standing =>
  owner == null ? 'allowed' : schedules.standingOf(owner, channel)

/** A *retired* key is being replaced by a new one. Its schedules go on. */
export const mayFire = (standing: Standing): standing is 'allowed' | 'retired' =>
  standing === 'allowed' || standing === 'retired'

export function authorOf(state: QueueState, caller: Caller | undefined, channel: string, old?: Schedule): Author {
  const standing = old && standingOf(state.queues.schedules, old)
  const replacesRetiredKey = standing === 'retired' && caller?.key === old!.owner!.name
  return {
    by: caller === undefined ? null : { name: caller.key, ...(caller.publicKey && { key: caller.publicKey }) },
    ...(caller?.rights != null && !allows(caller.rights, 'manage', channel) && { sender: true }),
    ...((standing === 'denied' || standing === 'removed' || replacesRetiredKey) && { lapsed: old!.owner! }),
  }
}

const isSameKey = (a: Schedule['owner'], b: Schedule['owner']): boolean =>
  a != null && b != null && (a.key && b.key ? a.key === b.key : a.name === b.name)

/** Any sender may change a schedule without a recorded owner, because the program that set it must still be able to. */
export const mayChange = ({ by, sender, lapsed }: Author, { owner }: Schedule): boolean =>
  !sender || owner === undefined || isSameKey(owner, by) || isSameKey(owner, lapsed)

/**
 * The owner after a change, which is usually its author. But an operator who only pauses or resumes a schedule does not
 * become its owner, unless the schedule is resumed and its old owner has lapsed.
 * @param paused the request's field `paused`, if the request changes nothing else
 */
export function ownerAfter(
  author: Author,
  old: Schedule,
  paused: boolean | null | undefined,
): Owner | null | undefined {
  const keepsOwner = !author.sender && paused != null && (paused || !isSameKey(old.owner, author.lapsed))
  return author.by === undefined || keepsOwner || !mayChange(author, old) ? old.owner : author.by
}

export const notYours = (schedule: string): string =>
  `schedule ${JSON.stringify(schedule)} belongs to another key; changing it needs the right --manage for its channel`
