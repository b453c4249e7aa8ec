import { z } from 'zod'
import { LIMITS } from '../../../protocol/limits.ts'
import { NOTHING, statelessService } from '../../define.ts'
import { alsoNamed, number, shown } from '../../schema.ts'

const values = z
  .array(number('one of the numbers'), { error: ({ input }) => `must be a list of numbers, got ${shown(input)}` })
  .min(1, 'must have at least one number')
  .max(LIMITS.meanValues, `must have at most ${LIMITS.meanValues} numbers`)
  .describe('the numbers')

/**
 * Returns the arithmetic mean. Clients of the older RabbitMQ project call it `media`, with `valores`, and read
 * `resultado`.
 */
export const mean = statelessService({
  name: 'mean',
  summary: 'The arithmetic mean of numbers.',
  schema: alsoNamed(z.object({ values }), { valores: 'values' }),
  needs: NOTHING,
  answer({ values }) {
    const result = meanOf(values)
    return { data: { status: 'sucesso', result, resultado: result, count: values.length } }
  },
})

function meanOf(values: readonly number[]): number {
  const sum = values.reduce((all, one) => all + one, 0)
  // The sum may be too large for a number, but the mean never is.
  if (Number.isFinite(sum)) return sum / values.length
  return values.reduce((all, one) => all + one / values.length, 0)
}
