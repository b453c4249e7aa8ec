import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PROGRAMS } from '../../sim/amqp/programs/index.ts'
import { runAmqpSeed } from '../../sim/amqp/run.ts'
import { check } from './check.ts'

for (const [index, name] of Object.keys(PROGRAMS).entries())
  test(`the program ${name} loses, doubles and strands nothing`, () => check(index + 1, `amqp ${name}`))

test('neither do programs that run side by side', async () => {
  for (let seed = 1; seed <= 5; seed++) await check(seed, 'amqp')
})

test('neither do dead letters in pieces', () => check(2, 'amqp largeMessages+retries, pieces'))

test('lost lines make their own jobs dead, and cost the others nothing', () => check(6, 'amqp losses'))

test('a backlog gets no more dead jobs than it has lost', () => check(4, 'amqp losses'))

test('nor does it if its last lost job had a priority', () => check(58, 'amqp losses'))

test('a message whose piece is lost during its delivery dies of damage', () => check(7032, 'amqp losses'))

test('the messages that a slow consumer still holds are no leak', () => check(12, 'amqp republishing+topology'))

test("a queue that has waited for the servers' memory delivers everything", () =>
  check(2523, 'amqp priorities+topology'))

test('a native lease that a wrong clock has extended ends by that clock', () =>
  check(3072, 'amqp sharedQueue+topology'))

test('so does the pause before a native retry', () => check(4147, 'amqp workflow+topology'))

test('so do a lease and a delay that began while all clocks were 400 days ahead', () =>
  check(713732768, 'amqp tenants+schedules, direct'))

test('a queue that is made after a compaction loads its backlog', () => check(3506, 'amqp delays+retries'))

test('a takeover costs waiting messages no delivery', () => check(100470, 'amqp backlog+topology, mixed'))

test('neither does one during the removal of expired messages', () =>
  check(940110, 'amqp readBack+topology, nodes, mixed'))

test('a waiting dead letter that is purged does not count as sent', () => check(100721, 'amqp republishing+topology'))

test('a client of a listener that is replaced is no client of the new term', () =>
  check(200717, 'amqp poison+topology'))

test('a message in memory may die if its ack ends with the listener', () =>
  check(301130, 'amqp fanOut+topology, mixed'))

test('a takeover costs waiting dead letters no delivery', () => check(301821, 'amqp replacedQueue+topology'))

test('a trim leaves enough beside a native worker', () => check(500805, 'amqp sharedQueue+topology, mixed'))

test('two programs with dead letters share no queue', () => check(940821, 'amqp readBack+quickConsumers, nodes'))

test("another program's quorum queue follows RabbitMQ 4 too, and drops its head under reject-publish-dlx", () =>
  check(831192, 'amqp rabbit4+topology, nodes, direct, pieces, dormant'))

test("an expired message with a priority waits while it is the oldest one's turn", () =>
  check(834027, 'amqp rabbit4+topology'))

test('a queue from before level 17 gets its limit only when an operator accepts it', async () => {
  const { failures, faults } = await runAmqpSeed(2, 'amqp newPolicy, mixed')
  assert.deepEqual([failures, faults.get('policy accepted')], [[], 1])
})

test('the profile that a run reports repeats it', async () => {
  const once = await runAmqpSeed(5)
  assert.match(once.profile, /^amqp \w+.*, mixed$/)
  assert.deepEqual(await runAmqpSeed(5, once.profile), once)
})

test('the same seed gives the same run, whatever has run before it', async () => {
  const once = await runAmqpSeed(3)
  assert.ok(once.trace.length > 50)
  assert.notDeepEqual((await runAmqpSeed(4)).trace, once.trace)
  assert.deepEqual(await runAmqpSeed(3), once)
})
