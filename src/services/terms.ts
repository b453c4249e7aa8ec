/**
 * Fences off the writes of an AMQP listener that has been replaced. A listener names its term in each write, and the
 * write has an effect only if that term is still the current one (invariant Q19 in queues/README.md). Requests without
 * a term are not affected.
 */
import type { Data } from '../protocol/envelope.ts'
import { type ErrorCode, refuse } from '../protocol/errors.ts'
import type { Occasion, Prepared, WriteService } from '../protocol/service.ts'
import { optional } from './schema.ts'

type TermState = { term: { n: number } }

export const termField = optional(1, Number.MAX_SAFE_INTEGER, 'for a listener: its term, which must be the current one')

/** Whether an event names a term that is not the current one. */
export const isOfOldTerm = ({ term }: Data, state: TermState): boolean => term !== undefined && term !== state.term.n

const describeOldTerm = (term: unknown): string => `term ${term} is not the current one; nothing was changed`

/**
 * Wraps a write service so that it checks the `term` of a request, and copies it into the event. The service's `apply`
 * must call `isOfOldTerm`, because the term may end before the event is applied.
 */
export function withTerm<State extends TermState, Service extends WriteService<State>>(
  service: Service & WriteService<State>,
): Service {
  const prepare = (request: Data, state: State, occasion: Occasion): Prepared => {
    const { term } = request
    if (term == null) return service.prepare(request, state, occasion)
    if (term !== state.term.n) return { refusal: refuse('lease_lost', describeOldTerm(term)) }
    const prepared = service.prepare(request, state, occasion)
    if ('body' in prepared) prepared.body.term = term
    return prepared
  }
  const describe = (code: ErrorCode, request: Data): string =>
    code === 'lease_lost' && request.term != null
      ? `term ${request.term} is not the current one, or has lost a job of this request; nothing was changed`
      : (service.describe?.(code, request) ?? code)
  return { ...service, prepare, describe }
}
