/**
 * Elects the active listener. The number of its term is the position of the event that began it. The service
 * `listener.hold` begins, renews and ends terms.
 *
 * A listener gets a new term at once if none is active, or if the active one has its name, as after a restart.
 * Otherwise its request is a *challenge*, which the active listener answers by renewing its term. So two listeners that
 * cannot reach each other do not keep replacing each other, and an idle listener makes no events.
 *
 * The listener's leases last as long as its term. A renewal may also carry `watch` and `closing`, with which the
 * listener prepares to delete a queue or channel safely. `prepare` builds an event on one server, and the `apply`
 * functions run on all.
 */

import { z } from 'zod'
import { type ErrorCode, refuse } from '../../../protocol/errors.ts'
import { FROZEN } from '../../../protocol/frozen.ts'
import { hashOf } from '../../../protocol/hash.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { MARKS } from '../../../protocol/stored-definitions.ts'
import { knowsDefinitions } from '../../../upgrade/stored-rules.ts'
import { orderedService, readService } from '../../define.ts'
import { name as nameField, omissible, optional, optionalText } from '../../schema.ts'
import { termField, withTerm } from '../../terms.ts'
import { noteChange } from '../activity.ts'
import { flag, listOf } from '../fields.ts'
import type { QueueEvent, QueueState, Term } from '../types.ts'
import { endLeasesOfTerm, extendLeasesOfTerm } from './leases.ts'
import { ROUTES_LOG } from './logs.ts'
import { type ListenerState, NO_TERM } from './state.ts'

const MAX_ADDRESS_LENGTH = 300

/** `term` is null if no listener is active. */
export type ActiveListener = { term: number | null; name: string | null; address: string | null; challenged: boolean }

const viewOf = ({ n, name, address, challengedAt }: Term): ActiveListener =>
  n === 0
    ? { term: null, name: null, address: null, challenged: false }
    : { term: n, name, address, challenged: challengedAt !== 0 }

/**
 * Whether the asking listener gets a new term. Another listener's term ends only if a challenge has gone unanswered
 * (invariant Q21 in ../README.md). The difference of the times is absolute, because the challenge may be dated by a
 * clock that was far ahead.
 */
function mayBegin({ n, name, challengedAt }: Term, asker: unknown, now: number): boolean {
  const isUnanswered = challengedAt !== 0 && Math.abs(now - challengedAt) >= FROZEN.challengeMs
  return n === 0 || name === asker || isUnanswered
}

const TOO_OLD = 'the cluster has stored users, virtual hosts or policies, which this listener would ignore; upgrade it'

/** Whether the asking listener would admit deleted users, and run queues without their policies (D44 of the listener). */
const isTooOld = ({ routes }: ListenerState, knows: unknown): boolean =>
  routes.has(MARKS.provisioned) && !knowsDefinitions(Number(knows))

const schema = z
  .object({
    name: optionalText(LIMITS.nameLength, 'for a new term: the name of the listener'),
    address: optionalText(MAX_ADDRESS_LENGTH, 'for a new term: where other listeners reach it'),
    term: termField.describe('instead of name: the term to renew, with all its leases'),
    release: flag('with term: whether the term ends'),
    watch: optional(
      1,
      Number.MAX_SAFE_INTEGER,
      'with term: the `n` of a queue whose use by native workers is noted from now on',
    ),
    closing: omissible(
      listOf(
        nameField('channel', 'a channel'),
        'with term: the channels that take no messages while they have no queue',
      ),
    ),
    knows: optional(1, 9999, 'for a new term: the newest feature level whose routes the listener reads'),
  })
  .refine(({ name, term }) => (name == null) !== (term == null), 'give either name or term')
  .refine(({ release, term }) => !release || term != null, 'release needs term')
  .refine(({ watch, closing, term }) => (watch ?? closing) == null || term != null, 'watch and closing need term')

/**
 * @contract listener.hold
 * One [listener](amqp.md) is active at a time, for a period called a term. The reply has `held`, which is whether the
 * caller has the term, and the fields of `listener` except `level`.
 *
 * A request for a new term succeeds at once if no listener is active, or if the active one has the same name. Otherwise
 * the request is a challenge, which succeeds when it is repeated after 2 s in which the term was not renewed. The
 * channels in `closing` refuse messages with `unavailable`; the list replaces the previous one, and ends with the term.
 *
 * Once users, virtual hosts, permissions or policies have been changed in a running listener, a new term needs `knows` of
 * at least 18. Without that, a request can still be a challenge, but gets `bad_request` in place of the term.
 *
 * A write whose `term` is not the current one has no effect, and gets `lease_lost`. A lease that a take or an `enqueue`
 * with `term` makes belongs to the term, and each renewal extends it. When the term ends, its jobs are ready without a
 * back-off, or dead if they have no attempts left. A job that a listener fails with `delay_ms: 0` is ready at once, even
 * on a server whose clock is behind.
 *
 * A listener's request may arrive long after the read on which it is based. So it states conditions, called fences,
 * which the servers check at the request's position in the order. The fences are the fields marked "with term" or "with
 * turn" in the services for jobs.
 *
 * A take gets no jobs if a take with the same or a higher `turn` was ordered for this queue and term. If the last take
 * with a turn created a lease newer than `known`, that lease is stray: its jobs return to the queue first, and lose no
 * attempt. A stray lease also stops a `queue.delete` with `known`. Jobs taken with `tried` may overtake others, except
 * in a serial queue. Jobs taken with `peek` do lose an attempt at the end of the term if they were `held`. A take with
 * `turn` and a purge with `made` extend the term's overdue leases in their queue, up to `timeout_ms`.
 *
 * `if_unused` keeps a queue if a native worker, which is one without a term, has a running lease, or has used or waited
 * on the queue since the last `watch`.
 */
export const hold = withTerm(
  orderedService({
    name: 'listener.hold',
    summary: 'Makes a listener the active one, or renews or ends its term.',
    schema,
    log: ROUTES_LOG,
    prepare({ name, address, knows, term, release, watch, closing }, state: ListenerState, { now }) {
      // The stored event has hashes in place of the channels' names, so erasing a channel need not remove it.
      const fences = {
        watch: watch ?? undefined,
        closing: closing?.map((channel) => hashOf(state.channels.spelt(channel))),
      }
      if (term != null) return { body: { op: release ? 'release' : 'renew', now, ...fences } }
      if (isTooOld(state, knows) && mayBegin(state.term, name, now)) return { refusal: refuse('bad_request', TOO_OLD) }
      // A challenge is already recorded and has not timed out, so another event would change nothing.
      if (state.term.challengedAt !== 0 && !mayBegin(state.term, name, now))
        return { data: { status: 'OK', held: false, ...viewOf(state.term) } }
      return { body: { op: 'hold', now, name, address: address ?? '', knows: knows ?? undefined } }
    },
    successAt: (n, { term }, state) => ({ status: 'OK', held: state.term.n === (term ?? n), ...viewOf(state.term) }),
  }),
)

/**
 * @contract listener
 * The reply has the active listener's `term`, `name` and `address`, or nil for each. It also has `challenged`, and the
 * feature `level` in force.
 */
export const readListener = readService({
  name: 'listener',
  summary: 'Reports which listener is active, and whether another one has challenged it.',
  schema: z.object({}),
  read: (_, { term, level }: QueueState) => ({ data: { ...viewOf(term), level } }),
})

export function applyHold(event: QueueEvent, state: ListenerState): ErrorCode | null {
  const { n, now, body } = event
  const { name, address } = body
  if (typeof name !== 'string' || typeof address !== 'string') return 'bad_request'
  if (mayBegin(state.term, name, now)) {
    if (isTooOld(state, body.knows)) return null
    endLeasesOfTerm(state, event)
    state.term = { n, name, address, challengedAt: 0 }
  } else if (state.term.challengedAt === 0) state.term = { ...state.term, challengedAt: now }
  return null
}

export function applyRenew({ n, rank, now, body }: QueueEvent, state: QueueState): null {
  extendLeasesOfTerm(state, now)
  state.term = { ...state.term, challengedAt: 0 }
  const { watch, closing } = body
  for (const queue of watch === undefined ? [] : state.queues.byName.values()) {
    if (queue.since !== watch) continue
    noteChange(state.queues, queue)
    Object.assign(queue, { watch: { n, isUsed: false }, lastEventAt: n, lastEventBy: rank })
  }
  if (!Array.isArray(closing)) return null
  state.term.closing = closing
  // A server that is behind may have accepted a message for a closing channel, which must have no effect (Q26).
  // `barrier` ensures that: every later event must come from a server that has applied this one.
  if (closing.length > 0) state.barrier = n
  return null
}

export function applyRelease(event: QueueEvent, state: QueueState): null {
  endLeasesOfTerm(state, event)
  state.term = NO_TERM
  return null
}
