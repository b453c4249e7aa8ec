/** Faults that were reported for other brokers, where the messages of several queues travel together. */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Channel, Message } from 'amqplib'
import { IN_MEMORY, range, SETTLE_MS, virtualTest } from '../../support/virtual.ts'

const LINKED = { isLinked: true }
const SHORT = { maxLength: 3, arguments: { 'x-overflow': 'reject-publish' } }

// https://github.com/pika/pika/issues/911
virtualTest('a multiple confirm covers no message that is refused later', LINKED, async (scene) => {
  const { channel, declare, drain } = scene
  const queues = { free: {}, short: SHORT, quick: IN_MEMORY, 'quick and short': { ...IN_MEMORY, ...SHORT } }
  await declare(queues)
  const names = Object.keys(queues)
  const queueOf = (tag: string) => names[Number(tag) % names.length]!
  const answers = new Map<string, string>()
  let multiples = 0
  for (const kind of ['ack', 'nack'])
    channel.on(kind, ({ deliveryTag, multiple }) => {
      assert.ok(!answers.has(`${deliveryTag}`), `${deliveryTag} has a second answer`)
      if (multiple) multiples++
      for (const tag of multiple ? range(deliveryTag, 1) : [`${deliveryTag}`])
        if (!answers.has(tag)) answers.set(tag, kind)
    })
  const tags = range(60, 1)
  for (const tag of tags) {
    channel.sendToQueue(queueOf(tag), Buffer.from(tag))
    if (Number(tag) % 20 === 0) await sleep(SETTLE_MS)
  }
  for (const tag of range(5, 61)) channel.sendToQueue('free', Buffer.from(tag))
  await sleep(SETTLE_MS)
  assert.deepEqual([answers.size, multiples > 0], [65, true])
  for (const [name, options] of Object.entries(queues)) {
    const sent = tags.filter((tag) => queueOf(tag) === name)
    const stored = 'maxLength' in options ? sent.slice(0, SHORT.maxLength) : sent
    const acked = sent.filter((tag) => answers.get(tag) === 'ack')
    assert.deepEqual([acked, await drain(name)], [stored, name === 'free' ? [...stored, ...range(5, 61)] : stored])
  }
})

// https://github.com/php-amqplib/php-amqplib/issues/607
virtualTest('the copies for two queues go to two workers that each take one at a time', LINKED, async (scene) => {
  const { channel, declare, open } = scene
  await declare({ a: {}, b: {} })
  for (const queue of ['a', 'b']) await channel.bindQueue(queue, 'amq.fanout', '')
  const held: [Channel, Message][] = []
  for (const { channel: worker } of [await open(), await open()]) {
    await worker.prefetch(1, true)
    for (const queue of ['a', 'b']) await worker.consume(queue, (message) => held.push([worker, message!]))
  }
  // A message for only one queue changes whose turn it is there.
  for (const copies of [2, 1, 2, 2, 1, 2]) {
    channel.publish(copies === 2 ? 'amq.fanout' : '', 'a', Buffer.from('x'))
    await sleep(SETTLE_MS)
    assert.deepEqual([held.length, new Set(held.map(([worker]) => worker)).size], [copies, copies])
    for (const [worker, message] of held.splice(0)) worker.ack(message)
  }
})
