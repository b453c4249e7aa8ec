/** The driver for NATS: JetStream for stored messages, core NATS for requests and for messages that are not stored. */
import { setTimeout as sleep } from 'node:timers/promises'
import { AckPolicy, connect, StorageType } from 'nats'
import { HeardBack, isWorked } from '../../dist/bench/driver.js'
import { answer, sumsThrough } from '../../dist/bench/peers/sum.js'
import { followJobs } from '../../dist/bench/queues/jobs.js'
import { textsOf } from '../../dist/bench/texts.js'

const KEPT = 'kept.messages'
const RELAYED = 'relayed.messages'
const FAILOVER = 'failover'
const JOBS = `jobs-${process.pid}`
const PULLED = 1000
const TIMEOUT_MS = 30_000
/** The client's README advises `noAsyncTraces` for the speed of requests and of JetStream, in its table of options. */
const OPTIONS = { noAsyncTraces: true, timeout: TIMEOUT_MS }
const decoder = new TextDecoder()

/** @type {import('../driver.ts').OpenDriver<{ server: string }>} */
export async function open({ server }, bytes) {
  const textOf = textsOf(bytes)
  // All clients use one of the three servers, so that no message has to be forwarded between servers without need.
  const join = () => connect({ servers: server, ...OPTIONS })
  await makeStream(await join(), 'bench', KEPT)
  return {
    async connect(operation) {
      if (isWorked(operation)) return connectJobs(join, bytes)
      const connection = await join()
      const stream = connection.jetstream({ timeout: TIMEOUT_MS })
      const back = new HeardBack()
      let relaying = false
      const publish = (i) => stream.publish(KEPT, Buffer.from(textOf(i)))
      const ask = async (request) => {
        const reply = await connection.request('sum', Buffer.from(JSON.stringify(request)), { timeout: TIMEOUT_MS })
        return JSON.parse(decoder.decode(reply.data))
      }
      return {
        publish,
        publishPlain: publish,
        ...sumsThrough(ask),
        relay(i) {
          if (!relaying) connection.subscribe(RELAYED, { callback: (_, { data }) => back.hear(decoder.decode(data)) })
          relaying = true
          connection.publish(RELAYED, Buffer.from(textOf(i)))
          return back.wait(i)
        },
      }
    },
    async connectWriter() {
      await makeStream(await join(), FAILOVER, FAILOVER)
      const connection = await join()
      const stream = connection.jetstream({ timeout: TIMEOUT_MS })
      const leader = await findLeader(connection)
      return { leader, write: (i) => stream.publish(FAILOVER, Buffer.from(textOf(i))) }
    },
    async listen(onMessage) {
      const connection = await join()
      const callback = (_, { data }) => onMessage(decoder.decode(data))
      for (const subject of [KEPT, RELAYED]) connection.subscribe(subject, { callback })
      await connection.flush()
    },
    async clear() {
      const manager = await (await join()).jetstreamManager({ timeout: TIMEOUT_MS })
      await manager.streams.purge('bench')
    },
    async serve() {
      const connection = await join()
      const callback = (_, message) => {
        const request = JSON.parse(decoder.decode(message.data))
        message.respond(Buffer.from(JSON.stringify(answer(request))))
      }
      connection.subscribe('sum', { queue: 'workers', callback })
      await connection.flush()
    },
  }
}

/** A pull consumer with three replicas. Each job has its own ack, as several workers need, and the ack is confirmed. */
async function connectJobs(join, bytes) {
  await makeStream(await join(), JOBS, JOBS)
  const sender = (await join()).jetstream({ timeout: TIMEOUT_MS })
  const enqueue = (payload) => sender.publish(JOBS, Buffer.from(JSON.stringify(payload)))
  const { operations, taken, finished } = followJobs(bytes, enqueue)
  const worker = await join()
  const manager = await worker.jetstreamManager({ timeout: TIMEOUT_MS })
  await manager.consumers.add(JOBS, {
    durable_name: JOBS,
    ack_policy: AckPolicy.Explicit,
    num_replicas: 3,
    max_ack_pending: -1,
  })
  const callback = (message) => {
    const { id } = message.json()
    taken(id)
    void message.ackAck({ timeout: TIMEOUT_MS }).then(() => finished(id))
  }
  const consumer = await worker.jetstream({ timeout: TIMEOUT_MS }).consumers.get(JOBS, JOBS)
  await consumer.consume({ max_messages: PULLED, callback })
  return operations
}

/** Waits until all replicas of the stream are up to date, and its leader is not the first server, which clients use. */
async function findLeader(connection) {
  const ask = async (what) => (await connection.request(`$JS.API.STREAM.${what}.${FAILOVER}`)).json()
  for (const deadline = Date.now() + TIMEOUT_MS; Date.now() < deadline; await sleep(200)) {
    const { cluster } = await ask('INFO').catch(() => ({}))
    if (!cluster?.leader || cluster.replicas?.filter(({ current, offline }) => current && !offline).length !== 2)
      continue
    const leader = Number(cluster.leader.replace('bench', ''))
    if (leader !== 0) return leader
    await ask('LEADER.STEPDOWN').catch(() => {})
  }
  throw new Error(`the stream had no leader with two replicas within ${TIMEOUT_MS / 1000} s`)
}

/** Creates a stream that is stored on the disks of three servers. It takes a while until they have elected a leader. */
async function makeStream(connection, name, subject) {
  const stream = { name, subjects: [subject], storage: StorageType.File, num_replicas: 3 }
  for (const deadline = Date.now() + TIMEOUT_MS; ; await sleep(200)) {
    try {
      const manager = await connection.jetstreamManager({ timeout: 2000 })
      await manager.streams.add(stream)
      return connection.close()
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
  }
}
