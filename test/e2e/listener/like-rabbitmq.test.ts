/** RabbitMQ's behaviour is the specification. `SEEDS=FIRST-LAST` chooses other sequences. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { startCluster } from '../../support/cluster.ts'
import { rabbitIsMissing, startRabbit } from '../../support/rabbitmq.ts'
import { runSequence } from './sequences.ts'

const [FIRST, LAST] = (process.env.SEEDS ?? '1-100').split('-').map(Number) as [number, number]
const AT_ONCE = 8

/** RabbitMQ may send a delivery after its `channel.close`, and amqplib then closes the connection. */
function excuse(error: Error & { stackAtStateChange?: string }): null {
  if (error.stackAtStateChange?.includes('Frame on unknown channel')) return null
  throw error
}

test('random sequences of methods get the same answers as from RabbitMQ', { skip: rabbitIsMissing() }, async (t) => {
  const [rabbit, cluster] = await Promise.all([startRabbit(), startCluster({ env: { AMQP_PORT: '5672' } })])
  t.after(() => Promise.all([rabbit.stop(), cluster.stop()]))
  await cluster.ready
  const url = `amqp://127.0.0.1:${cluster.config.amqpPort}`
  const differences: string[] = []
  let next = FIRST
  const compareNext = async () => {
    for (let seed = next++; seed <= LAST; seed = next++) {
      const askRabbit = () => runSequence(rabbit.url, seed).catch(excuse)
      const [ours, first] = await Promise.all([runSequence(url, seed), askRabbit()])
      // On a busy machine, RabbitMQ may not be at rest when it is asked for a count. A run that was cut short has
      // left its queues behind, so it cannot be repeated.
      const theirs = first === null || isDeepStrictEqual(ours, first) ? first : await askRabbit()
      if (theirs === null) {
        t.diagnostic(`seed ${seed} is left out: RabbitMQ sent a frame on a closed channel`)
        continue
      }
      try {
        for (const [index, answer] of ours.entries())
          assert.deepEqual({ index, answer }, { index, answer: theirs[index] })
      } catch (error) {
        const { actual, expected } = error as assert.AssertionError
        differences.push(`seed ${seed}\n  Compasso ${JSON.stringify(actual)}\n  RabbitMQ ${JSON.stringify(expected)}`)
      }
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, compareNext))
  assert.equal(differences.length, 0, differences.join('\n'))
})
