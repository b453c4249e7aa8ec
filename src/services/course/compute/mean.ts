/**
 * The service `mean`, which returns the arithmetic mean of a list of numbers. It is one of the course's examples of
 * RPC, and needs no state, so any server answers it at once.
 */
import { z } from 'zod'
import { LIMITS } from '../../../protocol/limits.ts'
import { NOTHING, statelessService } from '../../define.ts'
import { alsoNamed, number, shown } from '../../schema.ts'

const values = z
  .array(number('one of the numbers'), { error: ({ input }) => `must be a list of numbers, got ${shown(input)}` })
  .min(1, 'must have at least one number')
  .max(LIMITS.meanValues, `must have at most ${LIMITS.meanValues} numbers`)
  .describe('the numbers')

/** Clients of the older RabbitMQ project call it `media`, send `valores`, and read `resultado`. */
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
  const sum = values.reduce((total, value) => total + value, 0)
  // The sum may overflow although the mean does not. Each value is then divided before it is added.
  if (Number.isFinite(sum)) return sum / values.length
  return values.reduce((total, value) => total + value / values.length, 0)
}
