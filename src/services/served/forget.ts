/**
 * The service `service:forget`, which removes names from the register of RPC services. Users' worker programs record a
 * name there when they first serve it, and the number of names is limited. A request has one name, or a prefix followed
 * by `*`. Its event goes into `services.jsonl`, whose `apply` in serve.ts calls `applyForget`.
 */
import { z } from 'zod'
import { type ErrorCode, quote, refuse } from '../../protocol/errors.ts'
import { isServedName, SERVED_NAME_FORM, type ServedEntry } from '../../protocol/served.ts'
import { orderedService } from '../define.ts'
import { checked } from '../schema.ts'
import type { ServedState } from './state.ts'

const matches = (pattern: string, { name }: ServedEntry): boolean =>
  pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern

const pattern = checked((name) =>
  typeof name === 'string' && isServedName(name.replace(/\*$/, ''))
    ? null
    : refuse('bad_request', `name must be ${SERVED_NAME_FORM}, and may end in *; got ${quote(name)}`),
)

const describeUnknown = (name: string): string => `no recorded service matches ${quote(name)}`

/**
 * @contract service:forget
 * The name leaves the list of `services`, with its summary and schema, and no longer counts for the limit. A connected
 * worker still gets its calls, and the next connection that serves the name records it again. If no name matches, the
 * answer is `not_found`.
 */
export const forgetServed = orderedService({
  name: 'service:forget',
  summary: 'Frees the names of RPC services that are no longer used.',
  schema: z.object({ name: pattern.describe('a name, or the beginning of names followed by `*`') }),
  log: 'services',
  prepare: ({ name }, { served }: ServedState) =>
    served.some((entry) => matches(name, entry))
      ? { body: { forget: name } }
      : { refusal: refuse('not_found', describeUnknown(name)) },
  describe: (code, { name }) => (code === 'not_found' ? describeUnknown(name) : code),
})

export function applyForget(pattern: unknown, state: ServedState): ErrorCode | null {
  if (typeof pattern !== 'string') return 'bad_request'
  state.served = state.served.filter((entry) => !matches(pattern, entry))
  return null
}
