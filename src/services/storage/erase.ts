/**
 * Opens erasures, and reports their progress. An erasure destroys everything about one *subject*: a message, a key of a
 * channel, a channel, a schedule or a user. The internal service `(erase)` is for operators, and the public service
 * `erasure` returns the progress. An erasure's number `n` is the position of its event.
 *
 * 1. The event removes the subject from the replicated state, and hides its lines in the log files. The erasure is
 *    *open*.
 * 2. A later compaction rewrites the files without those lines, and replaces the open erasure by a *receipt*.
 * 3. Each server deletes its old files and reports itself *clean*. When all have done so, the erasure is complete.
 */

import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import { type ErrorCode, refuse } from '../../protocol/errors.ts'
import { FROZEN } from '../../protocol/frozen.ts'
import { isOfUser, noRight } from '../../protocol/rights.ts'
import {
  CUTS_LOG,
  type Erasure,
  type Receipt,
  type Storage,
  type StorageState,
  type Subject,
} from '../../protocol/storage.ts'
import { ownLinesOf } from '../claims.ts'
import { NOTHING, orderedService, readService } from '../define.ts'
import { type ErasableState, forget } from '../forget.ts'
import { whole } from '../schema.ts'
import { storedWhole } from '../stored-fields.ts'
import { isOfOldTerm } from '../terms.ts'

/** A name or key. Only its length is checked, so that stored names which are no longer allowed can be erased too. */
const text = z.string().min(1).max(Math.max(FROZEN.nameLength, FROZEN.keyLength))

const namedKinds = [
  z.object({ kind: z.literal('key'), channel: text, key: text }),
  z.object({ kind: z.literal('channel'), channel: text }),
  z.object({ kind: z.literal('schedule'), schedule: text, channel: text.exactOptional() }),
] as const
const user = z.object({ kind: z.literal('user'), user: text })
/** Limits a user's own erasure to logins and hashes from position `from` on, and to other lines after `since`. */
const own = z.object({ from: z.int().min(0), since: z.int().min(0) })

/** The subject as an operator's command sends it to a server. */
export const namedSubject = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('message'), message: whole(1, Number.MAX_SAFE_INTEGER, "the message's position") }),
  ...namedKinds,
  user,
])
/** The subject as it is stored. Only servers call `(erase)`, so the same schema checks its request and its event. */
const subjectOfEvent = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('message'), message: storedWhole(1), request: z.string().exactOptional() }),
  ...namedKinds,
  user.extend({ own: own.exactOptional() }),
])

/**
 * Whether another erasure may be opened. Users and operators each have their own limit, so that users cannot delay an
 * operator's erasure (invariant K13 in compaction/INVARIANTS.md).
 */
export const canOpenErasure = ({ open }: Storage, isByUser: boolean): boolean =>
  open.filter(({ byUser = false }) => byUser === isByUser).length < FROZEN.storage.openErasures

export const describeErase = (code: ErrorCode): string =>
  code === 'full'
    ? `${FROZEN.storage.openErasures} erasures are open; wait until some are done`
    : 'the cluster has not reached that position'

export const eraseEvent = (subject: Subject, now: number): Data => ({ op: 'erase', now, ...subject })

export const erase = orderedService({
  name: '(erase)',
  summary: 'Erases a message, a key, a channel, a schedule or a user.',
  schema: subjectOfEvent,
  log: CUTS_LOG,
  prepare: (subject, _: StorageState, { now }) => ({ body: eraseEvent(subject, now) }),
  describe: describeErase,
  successAt: (n) => ({ status: 'OK', erasure: n }),
})

/**
 * Returns the code with which a program's `channel.delete` is refused, or null. A default retention policy is the
 * operator's promise to keep every channel's newest messages, so while a default exists, no program may erase a channel
 * (K13).
 */
export function whyNotDeletable({ channels, queues, storage }: ErasableState, channel: string): ErrorCode | null {
  if (!channels.has(channel)) return 'unknown_channel'
  if (!storage.policies.channels.get(channel)?.deletable || storage.policies.default !== null) return 'unauthorised'
  return queues.channels.has(channel) ? 'already_exists' : null
}

/**
 * Opens an erasure. An event with `own` is from a user's `account.erase`, an event with `asked` is from a program's
 * `channel.delete`, and any other is an operator's. The state may have changed since the request, so the checks are
 * repeated here.
 * @param n the position of the event
 */
export function applyErase(n: number, now: number, body: Data, state: ErasableState): ErrorCode | null {
  const { data } = subjectOfEvent.safeParse(body)
  if (data === undefined || (data.kind === 'message' && data.message >= n)) return 'bad_request'
  const isByProgram = data.kind === 'channel' && body.asked === true
  // An AMQP listener that has been replaced since its request (its term is over) must not delete a channel.
  const code = isOfOldTerm(body, state) ? 'lease_lost' : isByProgram ? whyNotDeletable(state, data.channel) : null
  if (code !== null) return code
  const isSelfErasure = data.kind === 'user' && data.own !== undefined
  const byUser = isSelfErasure || isByProgram
  // The account may have been erased, or made again, between the check of the token and this event.
  if (isSelfErasure && !(state.passwords.has(data.user) && ownLinesOf(state, data.user).from === data.own!.from))
    return 'unauthorised'
  if (!canOpenErasure(state.storage, byUser)) return 'full'
  state.storage.open.push({ n, time: now, kind: data.kind, subject: data, upTo: 0, ...(byUser && { byUser }) })
  forget(state, data, now, byUser)
  return null
}

/** What anybody may know of an erasure. It never names the subject. */
export type ErasureStatus = {
  erasure: number
  kind: Subject['kind']
  /** Since when its lines are hidden. */
  time: number
  /** `hidden` until a compaction has removed the lines, and `cleaning` until every server has deleted its old files. */
  state: 'hidden' | 'cleaning' | 'complete'
  lines: number | null
  /** Only after the compaction of a user's own erasure: how many lines stay, and need an operator. */
  kept?: number
  /** The ranks of the servers that have removed every trace. */
  clean: number[]
  /** The time at which each server of `clean` reported that. */
  clean_at: number[]
  waiting: number[]
  forgotten: number[]
}

export const stateOfErasure = (found: Erasure | Receipt): ErasureStatus['state'] =>
  'waiting' in found ? (found.waiting.length > 0 ? 'cleaning' : 'complete') : 'hidden'

function statusOfErasure({ open, receipts }: Storage, n: number): ErasureStatus | null {
  const receipt = receipts.find((entry) => entry.n === n)
  const found = receipt ?? open.find((entry) => entry.n === n)
  if (found === undefined) return null
  const { lines = null, clean = [], waiting = [], forgotten = [] } = receipt ?? {}
  return {
    erasure: n,
    kind: found.kind,
    time: found.time,
    state: stateOfErasure(found),
    lines,
    ...(receipt?.kept !== undefined && { kept: receipt.kept }),
    clean: clean.map(([rank]) => rank),
    clean_at: clean.map(([, time]) => time),
    waiting: [...waiting],
    forgotten: [...forgotten],
  }
}

/**
 * @contract erasure
 * The reply is the erasure's [receipt](retention.md#the-receipt). It needs no token, and never names what
 * was erased. The last 1,000 receipts of operators and of users are kept; other numbers are `not_found`.
 *
 * The lines have been hidden since `time`. `lines` counts the removed lines, and is nil while the `state` is `hidden`.
 * After an `account.erase`, `kept` counts the lines that only an operator can erase. `clean` has the ranks of the
 * servers that have removed every trace, and `clean_at` the times. `waiting` has the ranks that have not done so yet,
 * and `forgotten` the ranks that were removed from the cluster first.
 */
export const erasure = readService({
  name: 'erasure',
  summary: 'Reports the progress of an erasure.',
  schema: z.object({ erasure: whole(1, Number.MAX_SAFE_INTEGER, "the erasure's number") }),
  needs: NOTHING,
  read({ erasure: n }, { storage }: StorageState, _now, rights) {
    const data = statusOfErasure(storage, n)
    const mayManage = isOfUser(rights) || rights?.manage.length !== 0
    // A limited access key can erase only channels, with the right `manage`, so it may follow only such erasures.
    if (rights !== undefined && data !== null && (data.kind !== 'channel' || !mayManage))
      return { refusal: noRight('a limited key may read only the receipts of channels, and needs --manage for that') }
    const why = `there is no erasure ${n}; the last ${FROZEN.storage.receipts} receipts are kept`
    return data === null ? { refusal: refuse('not_found', why) } : { data: { ...data } }
  },
})
