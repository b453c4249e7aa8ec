/**
 * The driver for RabbitMQ: a quorum queue with publisher confirms, and remote calls with direct replies. It also makes
 * the load on Compasso's AMQP listener.
 */
import amqp from 'amqplib'
import { HeardBack, isWorked } from '../../dist/bench/driver.js'
import { answer, sumsThrough } from '../../dist/bench/peers/sum.js'
import { drainJobs, keepBacklog } from '../../dist/bench/queues/drain.js'
import { followJobs, payloadsOf } from '../../dist/bench/queues/jobs.js'
import { connectCelery, connectPython } from '../../dist/bench/queues/python.js'
import { textsOf } from '../../dist/bench/texts.js'

const KEPT = 'kept'
const RELAYED = 'relayed'
const JOBS = `jobs-${process.pid}`
const REPLIES = 'amq.rabbitmq.reply-to'
const QUORUM = { durable: true, arguments: { 'x-queue-type': 'quorum' } }
/** amqplib leaves Nagle's algorithm on, which delays small messages. Its changelog names this option. */
const SOCKET = { noDelay: true }

/** @type {import('../driver.ts').OpenDriver<{ urls: string[] }>} */
export async function open({ urls }, bytes) {
  const [url] = urls
  const textOf = textsOf(bytes)
  await declare(url)
  return {
    async connect(operation, prefetch) {
      if (isWorked(operation)) return connectJobs(url, bytes, operation, prefetch)
      if (operation === 'delay') return connectCelery(url, JOBS)
      if (operation === 'jobPython') return connectPython('rabbitmq', url, bytes, prefetch)
      const connection = await amqp.connect(url, SOCKET)
      const confirmed = await connection.createConfirmChannel()
      const plain = await connection.createChannel()
      const calls = new Map()
      const take = ({ properties, content }) => {
        calls.get(properties.correlationId)(JSON.parse(content.toString()))
        calls.delete(properties.correlationId)
      }
      await plain.consume(REPLIES, take, { noAck: true })
      const back = new HeardBack()
      let relaying = null
      let asked = 0
      const ask = (request) =>
        new Promise((resolve) => {
          const correlationId = String(asked++)
          calls.set(correlationId, resolve)
          plain.sendToQueue('sum', Buffer.from(JSON.stringify(request)), { replyTo: REPLIES, correlationId })
        })
      const publishKept = (i) => publish(confirmed, KEPT, '', textOf(i))
      return {
        publish: publishKept,
        publishPlain: publishKept,
        ...sumsThrough(ask),
        async relay(i) {
          relaying ??= hear(plain, RELAYED, ({ content }) => back.hear(content.toString()))
          await relaying
          const heard = back.wait(i)
          plain.publish(RELAYED, '', Buffer.from(textOf(i)))
          return heard
        },
      }
    },
    async connectWriter() {
      // The server through which a quorum queue is declared becomes its leader. Clients use the first server.
      const leader = 1
      const queue = `failover-${process.pid}`
      const declaring = await amqp.connect(urls[leader])
      await (await declaring.createChannel()).assertQueue(queue, QUORUM)
      await declaring.close()
      const confirmed = await (await amqp.connect(url, SOCKET)).createConfirmChannel()
      return { leader, write: (i) => publish(confirmed, '', queue, textOf(i)) }
    },
    async listen(onMessage) {
      const connection = await amqp.connect(url, SOCKET)
      const channel = await connection.createChannel()
      for (const exchange of [KEPT, RELAYED]) await hear(channel, exchange, onMessage)
    },
    async clear() {
      const connection = await amqp.connect(url)
      const channel = await connection.createChannel()
      await channel.purgeQueue(KEPT)
      await channel.deleteQueue(JOBS)
      await connection.close()
    },
    async serve() {
      const connection = await amqp.connect(url, SOCKET)
      const channel = await connection.createChannel()
      const reply = ({ properties, content }) => {
        const request = JSON.parse(content.toString())
        const { correlationId } = properties
        channel.sendToQueue(properties.replyTo, Buffer.from(JSON.stringify(answer(request))), { correlationId })
      }
      await channel.consume('sum', reply, { noAck: true })
    },
  }
}

/** RabbitMQ does not confirm an ack, so a job counts as finished when its ack is sent. */
async function connectJobs(url, bytes, operation, prefetch) {
  const sender = await (await amqp.connect(url, SOCKET)).createConfirmChannel()
  await sender.assertQueue(JOBS, QUORUM)
  const add = (payload, properties) => publish(sender, '', JOBS, JSON.stringify(payload), properties)
  const worker = await (await amqp.connect(url, SOCKET)).createChannel()
  if (operation === 'get') {
    const { prepare, next } = keepBacklog(bytes, add, () => getOne(worker))
    return { prepare, get: next }
  }
  await worker.prefetch(prefetch)
  if (operation === 'result') return connectResults(sender, worker, add, payloadsOf(bytes))
  if (operation === 'drain' || operation === 'drainAhead') {
    const { connection, handle } = drainJobs(bytes, add)
    await work(worker, handle)
    return connection
  }
  const { operations, taken, finished } = followJobs(bytes, add)
  await work(worker, ({ id }) => taken(id), finished)
  return operations
}

async function getOne(channel) {
  const message = await channel.get(JOBS)
  if (message === false) throw new Error('basic.get found no message, although the queue has a backlog')
  JSON.parse(message.content.toString())
  channel.ack(message)
}

/** A result is a direct reply, which is not stored. */
async function connectResults(sender, worker, add, payloadOf) {
  const callers = new Map()
  const take = ({ properties: { correlationId }, content }) => {
    callers.get(correlationId)(JSON.parse(content.toString()))
    callers.delete(correlationId)
  }
  await sender.consume(REPLIES, take, { noAck: true })
  await work(worker, ({ id }, { replyTo, correlationId }) => {
    worker.sendToQueue(replyTo, Buffer.from(JSON.stringify(id)), { correlationId })
  })
  return {
    result(i) {
      const correlationId = String(i)
      const answered = new Promise((resolve) => callers.set(correlationId, resolve))
      return Promise.all([add(payloadOf(i), { replyTo: REPLIES, correlationId }), answered])
    },
  }
}

/** Handlers end in the order in which they begin, so one ack covers all jobs of a turn of the event loop. */
function work(channel, handler, onAcked = () => {}) {
  let ids = []
  let last = null
  const acknowledge = () => {
    channel.ack(last, true)
    for (const id of ids) onAcked(id)
    ids = []
  }
  return channel.consume(JOBS, async (message) => {
    // The queue was deleted.
    if (message === null) return
    const payload = JSON.parse(message.content.toString())
    const running = handler(payload, message.properties)
    if (running !== undefined) await running
    last = message
    if (ids.push(payload.id) === 1) setImmediate(acknowledge)
  })
}

/** Resolves when the message is confirmed. */
const publish = (channel, exchange, key, text, properties) =>
  new Promise((resolve, reject) => {
    const done = (error) => (error ? reject(error) : resolve())
    channel.publish(exchange, key, Buffer.from(text), { persistent: true, ...properties }, done)
  })

/** Creates the queues and exchanges if they are missing. Publications go to the quorum queue and to subscribers. */
async function declare(url) {
  const connection = await amqp.connect(url)
  const channel = await connection.createChannel()
  await channel.assertQueue(KEPT, QUORUM)
  await channel.assertExchange(KEPT, 'fanout', { durable: true })
  await channel.bindQueue(KEPT, KEPT, '')
  await channel.assertExchange(RELAYED, 'fanout', { durable: false })
  await channel.assertQueue('sum', { durable: false })
  await connection.close()
}

async function hear(channel, exchange, onMessage) {
  const { queue } = await channel.assertQueue('', { exclusive: true, durable: false })
  await channel.bindQueue(queue, exchange, '')
  await channel.consume(queue, onMessage, { noAck: true })
}
