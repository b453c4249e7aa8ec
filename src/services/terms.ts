/** One listener is active at a time (queues/listeners). Each of its writes names its term, and counts only in that. */
import type { Data } from '../protocol/envelope.ts'
import { type ErrorCode, refuse } from '../protocol/errors.ts'
import { LEVELS, type LevelState } from '../protocol/levels.ts'
import type { Occasion, Prepared, WriteService } from '../protocol/service.ts'
import { untilLevel } from './levels.ts'
import { optional } from './schema.ts'

type TermState = LevelState & { term: { n: number } }

export const termField = optional(1, Number.MAX_SAFE_INTEGER, 'for a listener: its term, which must be the current one')

/** Q19: whether an event names a term that is not the current one. */
export const isOfOldTerm = ({ term }: Data, state: TermState): boolean =>
  term !== undefined && state.level >= LEVELS.terms && term !== state.term.n

const describeOldTerm = (term: unknown): string => `term ${term} is not the current one; nothing was changed`

/** Lets a write check the `term` of its request, and pass it on to its event. Its `apply` must check it again. */
export function withTerm<State extends TermState, Service extends WriteService<State>>(
  service: Service & WriteService<State>,
): Service {
  const prepare = (request: Data, state: State, occasion: Occasion): Prepared => {
    const { term } = request
    if (term == null) return service.prepare(request, state, occasion)
    const early = untilLevel(state, LEVELS.terms, 'term')
    if (early !== null) return early
    if (term !== state.term.n) return { refusal: refuse('lease_lost', describeOldTerm(term)) }
    const prepared = service.prepare(request, state, occasion)
    return 'body' in prepared ? { ...prepared, body: { ...prepared.body, term } } : prepared
  }
  const describe = (code: ErrorCode, request: Data): string =>
    code === 'lease_lost' && request.term != null
      ? `term ${request.term} is not the current one, or has lost a job of this request; nothing was changed`
      : (service.describe?.(code, request) ?? code)
  return { ...service, prepare, describe }
}
