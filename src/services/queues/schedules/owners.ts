/**
 * Q38, Q39: whose a schedule is. The list of keys is not in the state, so the server that makes an event writes into it
 * what `apply` needs to know.
 */
import { z } from 'zod'
import { LEVELS } from '../../../protocol/levels.ts'
import { allows, type Caller, isAnonymous } from '../../../protocol/rights.ts'
import type { QueueState } from '../types.ts'
import type { Owner, Schedule, Schedules, Standing } from './state.ts'

const owner = z.object({ name: z.string(), key: z.string().optional() })

export const authorSchema = z.object({
  /** The key of the request, or null. A line that was made at a lower level of rules lacks it. */
  by: owner.nullish(),
  /** Set if that key may not manage the channel. */
  sender: z.literal(true).optional(),
  /** The schedule's owner, if that has lost its right, or is a retired key with the name of the request's key. */
  lapsed: owner.optional(),
})

export type Author = z.output<typeof authorSchema>

export const standingOf = (all: Schedules, { owner, channel }: Schedule): Standing =>
  owner == null ? 'allowed' : all.standingOf(owner, channel)

export const mayFire = (standing: Standing): standing is 'allowed' | 'retired' =>
  standing === 'allowed' || standing === 'retired'

export function authorOf(state: QueueState, caller: Caller | undefined, channel: string, old?: Schedule): Author {
  if (state.level < LEVELS.workflows) return {}
  const standing = old && standingOf(state.queues.schedules, old)
  const isHeir = standing === 'retired' && caller?.key === old!.owner!.name
  return {
    by:
      caller === undefined || isAnonymous(caller.rights)
        ? null
        : { name: caller.key, ...(caller.publicKey && { key: caller.publicKey }) },
    ...(caller?.rights != null && !allows(caller.rights, 'manage', channel) && { sender: true }),
    ...((standing === 'denied' || standing === 'removed' || isHeir) && { lapsed: old!.owner! }),
  }
}

const isSameKey = (a: Schedule['owner'], b: Schedule['owner']): boolean =>
  a != null && b != null && (a.key && b.key ? a.key === b.key : a.name === b.name)

/** Nobody knows who has set a schedule without a recorded owner, and its program must still be able to change it. */
export const mayChange = ({ by, sender, lapsed }: Author, { owner }: Schedule): boolean =>
  !sender || owner === undefined || isSameKey(owner, by) || isSameKey(owner, lapsed)

/**
 * An operator who pauses or resumes a schedule leaves it to its program, unless it could not run then.
 * @param paused that of the request, if this changes nothing else
 */
export function ownerAfter(
  author: Author,
  old: Schedule,
  paused: boolean | null | undefined,
): Owner | null | undefined {
  const isLeft = !author.sender && paused != null && (paused || !isSameKey(old.owner, author.lapsed))
  return author.by === undefined || isLeft || !mayChange(author, old) ? old.owner : author.by
}

export const notYours = (schedule: string): string =>
  `schedule ${JSON.stringify(schedule)} belongs to another key; changing it needs the right --manage for its channel`
