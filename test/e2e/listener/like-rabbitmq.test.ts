/** RabbitMQ's behaviour is the specification. `SEEDS=FIRST-LAST` chooses other sequences. */

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { startCluster } from '../../support/cluster/cluster.ts'
import { rabbitIsMissing, startRabbit } from '../../support/cluster/rabbitmq.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { definitionsFor, tryPermissions } from './definitions.ts'
import { clearSequence, hasVhost, runSequence } from './sequences.ts'

const [FIRST, LAST] = (process.env.SEEDS ?? '1-100').split('-').map(Number) as [number, number]
const AT_ONCE = 8
const MAX_ATTEMPTS = 20

/** RabbitMQ may send a delivery after its `channel.close`, and amqplib then closes the connection. */
const isLateFrame = (error: unknown): boolean =>
  (error as { stackAtStateChange?: string }).stackAtStateChange?.includes('Frame on unknown channel') ?? false

test('random sequences of methods get the same answers as from RabbitMQ', { skip: rabbitIsMissing() }, async (t) => {
  assert.ok(FIRST <= LAST, 'SEEDS must be FIRST-LAST')
  const [given, exported] = ['given.json', 'exported.json'].map((name) => join(temporaryFolder(t), name)) as [
    string,
    string,
  ]
  const seeds = Array.from({ length: LAST - FIRST + 1 }, (_, index) => FIRST + index)
  writeFileSync(given, JSON.stringify(definitionsFor(seeds.filter(hasVhost))))
  const rabbit = await startRabbit({ config: [`load_definitions = ${given}`] })
  t.after(() => rabbit.stop())
  await rabbit.nodes[0]!.control('export_definitions', exported)
  const cluster = await startCluster({ env: { AMQP_PORT: '5672', AMQP_DEFINITIONS: exported } })
  t.after(() => cluster.stop())
  await cluster.ready
  await t.test('the users of its export have their passwords and permissions', async () => {
    const [ours, theirs] = await Promise.all([cluster.config.amqpPort!, rabbit.nodes[0]!.port].map(tryPermissions))
    assert.deepEqual(ours, theirs)
  })
  const url = `amqp://127.0.0.1:${cluster.config.amqpPort}`
  const askRabbit = async (seed: number): Promise<unknown[]> => {
    for (let attempt = 1; ; attempt++) {
      try {
        return await runSequence(rabbit.url, seed)
      } catch (error) {
        if (!isLateFrame(error) || attempt === MAX_ATTEMPTS)
          throw new Error(`RabbitMQ did not finish seed ${seed}`, { cause: error })
        t.diagnostic(`seed ${seed} is repeated on RabbitMQ, which sent a frame on a closed channel`)
        await clearSequence(rabbit.url, seed)
      }
    }
  }
  const differences: string[] = []
  let next = FIRST
  const compareNext = async () => {
    for (let seed = next++; seed <= LAST; seed = next++) {
      const [ours, first] = await Promise.all([runSequence(url, seed), askRabbit(seed)])
      // On a busy machine, RabbitMQ may not be at rest when it is asked for a count. Compasso gets no second run.
      const theirs = isDeepStrictEqual(ours, first) ? first : await askRabbit(seed)
      if (!isDeepStrictEqual(theirs, first)) t.diagnostic(`RabbitMQ has answered seed ${seed} in two ways`)
      try {
        for (let index = 0; index < Math.max(ours.length, theirs.length); index++)
          assert.deepEqual({ index, answer: ours[index] }, { index, answer: theirs[index] })
      } catch (error) {
        const { actual, expected } = error as assert.AssertionError
        differences.push(`seed ${seed}\n  Compasso ${JSON.stringify(actual)}\n  RabbitMQ ${JSON.stringify(expected)}`)
      }
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, compareNext))
  assert.equal(differences.length, 0, differences.join('\n'))
})
