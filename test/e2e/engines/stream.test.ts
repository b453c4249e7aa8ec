/** The driver for a RabbitMQ stream, on a real node. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { openStream } from '../../../src/server/log-engine/drivers/stream.ts'
import { rabbitIsMissing, startRabbit } from '../../support/cluster/rabbitmq.ts'
import { waitFor } from '../../support/wait.ts'

const ROUNDS = 60

test('a reader catches up while entries are appended', { skip: rabbitIsMissing() }, async (t) => {
  const rabbit = await startRabbit()
  t.after(() => rabbit.stop())
  const address = loadConfig({ LOG_URL: rabbit.url }).logAddress!
  const written: string[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const [read, failures]: [string[], string[]] = [[], []]
    const closing = new AbortController()
    const { append } = await openStream({
      address,
      node: address.nodes[0]!,
      from: { offset: 0, cursor: 0 },
      signal: closing.signal,
      onEntry: ({ bytes }) => read.push(String(bytes)),
      onFailure: ({ message }) => failures.push(message),
    })
    // The entry should arrive while the reader goes back from the stream's end, so the rounds try different moments.
    if (round % 5 > 0) await sleep(round % 5)
    written.push(`entry ${round}`)
    append(Buffer.from(written.at(-1)!))
    await waitFor(() => read.length >= written.length || failures.length > 0, 'all entries', 30_000, 5)
    assert.deepEqual(failures, [])
    assert.deepEqual(read, written)
    if (round === 0 || round === ROUNDS - 1) t.after(() => closing.abort())
    else closing.abort()
  }

  await t.test('it leaves nothing unacknowledged, whether or not it has gone back', async () => {
    const counts = () => rabbit.nodes[0]!.control('list_channels', '--no-table-headers', 'messages_unacknowledged')
    // The first and the last connection each have a channel that appends, and one that reads.
    await waitFor(async () => (await counts()) === '0\n'.repeat(4), 'all channels to have acknowledged', 60_000)
  })
})
