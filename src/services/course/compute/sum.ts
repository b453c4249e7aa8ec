/**
 * The service `sum`, which adds two numbers. It is one of the course's examples of RPC, and needs no state, so any
 * server answers it at once.
 */
import { z } from 'zod'
import { refuse } from '../../../protocol/errors.ts'
import { NOTHING, statelessService } from '../../define.ts'
import { number } from '../../schema.ts'

/**
 * Clients of the older RabbitMQ project call it `soma`, and read `resultado`.
 *
 * @contract sum
 * Numbers may be decimal text. NaN and infinities are refused.
 */
export const sum = statelessService({
  name: 'sum',
  summary: 'Adds two numbers.',
  schema: z.object({ a: number('the first number'), b: number('the second number') }),
  needs: NOTHING,
  answer({ a, b }) {
    const result = a + b
    if (!Number.isFinite(result)) return { refusal: refuse('bad_request', 'the sum of a and b is too large') }
    return { data: { status: 'sucesso', result, resultado: result } }
  },
})
