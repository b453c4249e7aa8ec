/**
 * Who is the active listener. A listener gets a new term at once if none is active, or if the active one has its name,
 * as after a restart. Otherwise its request is a *challenge*, which the active one answers by renewing its term. So two
 * listeners that cannot reach each other do not take turns, and an idle one makes no events.
 */
import { z } from 'zod'
import type { ErrorCode } from '../../../protocol/errors.ts'
import { LEVELS } from '../../../protocol/levels.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { orderedService, readService } from '../../define.ts'
import { optionalText } from '../../schema.ts'
import { termField, withTerm } from '../../terms.ts'
import { flag } from '../fields.ts'
import type { QueueEvent, QueueState, Term } from '../types.ts'
import { endLeasesOfTerm, extendLeasesOfTerm } from './leases.ts'
import { ROUTES_LOG } from './logs.ts'
import { NO_TERM } from './state.ts'

const ADDRESS_LENGTH = 300

/** `term` is null if no listener is active. */
export type ActiveListener = { term: number | null; name: string | null; address: string | null; challenged: boolean }

const viewOf = ({ n, name, address, challengedAt }: Term): ActiveListener =>
  n === 0
    ? { term: null, name: null, address: null, challenged: false }
    : { term: n, name, address, challenged: challengedAt !== 0 }

/** Q21. The time of the challenge may come from a clock that was far ahead. */
function mayBegin({ n, name, challengedAt }: Term, asker: unknown, now: number): boolean {
  const isUnanswered = challengedAt !== 0 && Math.abs(now - challengedAt) >= LIMITS.challengeMs
  return n === 0 || name === asker || isUnanswered
}

const schema = z
  .object({
    name: optionalText(LIMITS.nameLength, 'for a new term: the name of the listener'),
    address: optionalText(ADDRESS_LENGTH, 'for a new term: where other listeners reach it'),
    term: termField.describe('instead of name: the term to renew, with all its leases'),
    release: flag('with term: whether the term ends'),
  })
  .refine(({ name, term }) => (name == null) !== (term == null), 'give either name or term')
  .refine(({ release, term }) => !release || term != null, 'release needs term')

export const hold = withTerm(
  orderedService({
    name: 'listener.hold',
    summary: 'Makes a listener the active one, or renews or ends its term.',
    since: LEVELS.terms,
    schema,
    log: ROUTES_LOG,
    prepare({ name, address, term, release }, state: QueueState, { now }) {
      if (term != null) return { body: { op: release ? 'release' : 'renew', now } }
      if (state.term.challengedAt !== 0 && !mayBegin(state.term, name, now))
        return { data: { status: 'OK', held: false, ...viewOf(state.term) } }
      return { body: { op: 'hold', now, name, address: address ?? '' } }
    },
    successAt: (n, { term }, state) => ({ status: 'OK', held: state.term.n === (term ?? n), ...viewOf(state.term) }),
  }),
)

export const readListener = readService({
  name: 'listener',
  summary: 'Says which listener is active, and whether another one has challenged it.',
  since: LEVELS.terms,
  schema: z.object({}),
  read: (_, { term }: QueueState) => ({ data: viewOf(term) }),
})

export function applyHold(event: QueueEvent, state: QueueState): ErrorCode | null {
  const { n, now, body } = event
  const { name, address } = body
  if (typeof name !== 'string' || typeof address !== 'string') return 'bad_request'
  if (mayBegin(state.term, name, now)) {
    endLeasesOfTerm(state, event)
    state.term = { n, name, address, challengedAt: 0 }
  } else if (state.term.challengedAt === 0) state.term = { ...state.term, challengedAt: now }
  return null
}

export function applyRenew({ now }: QueueEvent, state: QueueState): null {
  extendLeasesOfTerm(state, now)
  state.term = { ...state.term, challengedAt: 0 }
  return null
}

export function applyRelease(event: QueueEvent, state: QueueState): null {
  endLeasesOfTerm(state, event)
  state.term = NO_TERM
  return null
}
