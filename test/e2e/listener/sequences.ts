/**
 * A seeded random sequence of methods, and all that a broker answers. After each method it waits until the broker is at
 * rest, and it avoids what depends on timing in RabbitMQ: expiry, a prefetch for the channel, and two consumers that
 * share a queue.
 */
import { type Channel, type ConfirmChannel, connect, type Message, type Replies } from 'amqplib'
import { createRandom } from '../../../sim/random.ts'
import type { Major } from '../../support/cluster/rabbitmq.ts'
import { waitFor } from '../../support/wait.ts'

const STEPS = 45
const KEYS = ['a', 'a.b', 'b', '']
const PATTERNS = [...KEYS, '#', '*', 'a.#', '*.b', '#.b.#']
/** A dead letter may pass two queues, and RabbitMQ sends a delivery after the count that follows it. */
const ROUNDS_TO_REST = 3
const RESOURCE_LOCKED = 405
/** So many returns exceed RabbitMQ 4's default delivery limit. */
const MOST_RETURNS = 23
/** Without a limit, RabbitMQ 3 requeues a message at the back, and Compasso's rules for it keep the place. */
const DELIVERY_LIMITS = { 3: [1000, 1000, 0, 1, 2], 4: [undefined, undefined, -1, 0, 2] }
/** No sequence lasts this long. */
export const LONG_MS = 900_000

/** An even seed has a virtual host of its own, with the same names as the others. */
export const hasVhost = (seed: number): boolean => seed % 2 === 0

/** These seeds have both types of queue. */
export const hasQuorumQueues = (seed: number): boolean => seed % 4 >= 2

const connectFor = (url: string, seed: number) => connect(hasVhost(seed) ? `${url}/v${seed}` : url, { noDelay: true })

const namesOf = (seed: number) => ({
  queues: ['p', 'q', 'r'].map((name) => (hasVhost(seed) ? name : `${name}-${seed}`)),
  exchanges: ['x', 'y', 'z'].map((name) => (hasVhost(seed) ? name : `${name}-${seed}`)),
})

async function deleteAll(channel: Channel, seed: number): Promise<true> {
  const { queues, exchanges } = namesOf(seed)
  for (const name of queues) await channel.deleteQueue(name)
  for (const name of exchanges) await channel.deleteExchange(name)
  return true
}

/** Removes what a sequence has left behind that was cut short, so that it can run again. */
export async function clearSequence(url: string, seed: number): Promise<void> {
  const connection = await connectFor(url, seed)
  const isCleared = async (): Promise<boolean> => {
    const channel = (await connection.createChannel()).on('error', () => {})
    return deleteAll(channel, seed).catch((error) => (error.code === RESOURCE_LOCKED ? false : Promise.reject(error)))
  }
  await waitFor(isCleared, 'the exclusive queues to end with their connection').finally(() => connection.close())
}

/** @param awaitCommit waits until the quorum queues have taken their next step */
export async function runSequence(
  url: string,
  seed: number,
  major: Major,
  awaitCommit?: () => Promise<unknown>,
): Promise<unknown[]> {
  const random = createRandom(seed)
  const { queues, exchanges } = namesOf(seed)
  const connection = await connectFor(url, seed)
  const quorum = new Set(hasQuorumQueues(seed) ? [random.pick(queues), random.pick(queues)] : [])
  const answers: unknown[] = []
  connection.on('error', ({ message }) => answers.push(message))
  const consumed = new Set<string>()
  let arrived: [source: string, message: Message | null][] = []
  let unacked: Message[] = []
  let channel!: ConfirmChannel
  let closedWith: number | null = null

  const open = async () => {
    channel = await connection.createConfirmChannel()
    channel.on('error', (error) => {
      closedWith = (error as Error & { code: number }).code
    })
    channel.on('return', (message) => arrived.push(['returned', message]))
    consumed.clear()
    unacked = []
    closedWith = null
  }
  const unknown = () =>
    random.pick([{}, {}, { 'x-max-retries': random.between(1, 2) }, { team: 'a', 'x-mesage-ttl': 0 }])
  const timeout = () => random.pick([{}, {}, { 'x-consumer-timeout': LONG_MS + random.between(0, 1) }])
  const forBothTypes = () => ({
    ...random.pick([
      {},
      { 'x-dead-letter-exchange': random.pick(exchanges) },
      { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': random.pick(queues) },
    ]),
    ...timeout(),
    ...unknown(),
  })
  const quorumOptions = () => ({
    arguments: {
      'x-queue-type': 'quorum',
      'x-delivery-limit': random.pick(DELIVERY_LIMITS[major]),
      ...random.pick([{}, {}, { 'x-max-length': 2 }]),
      ...forBothTypes(),
    },
  })
  const classicOptions = () => ({
    ...random.pick([{ durable: true }, { durable: false }, { exclusive: true }, { durable: false, autoDelete: true }]),
    ...random.pick([{}, {}, { autoDelete: true }]),
    arguments: {
      ...random.pick([{}, {}, { 'x-max-length': 2 }, { 'x-max-length': 2, 'x-overflow': 'reject-publish' }]),
      ...random.pick([{}, {}, { 'x-max-priority': 2 }]),
      ...forBothTypes(),
    },
  })
  // In a quorum queue, RabbitMQ counts each unacked `basic.get` as a consumer.
  const comparable = (counts: Replies.AssertQueue) =>
    quorum.has(counts.queue) ? { ...counts, consumerCount: null } : counts
  const declareQueue = (queue = random.pick(queues)) =>
    channel.assertQueue(queue, quorum.has(queue) ? quorumOptions() : classicOptions()).then(comparable)
  const declareExchange = (exchange = random.pick(exchanges)) =>
    channel.assertExchange(exchange, random.pick(['direct', 'fanout', 'topic', 'headers']), {
      ...random.pick([{}, {}, { durable: false }, { autoDelete: true }, { alternateExchange: random.pick(exchanges) }]),
      internal: random.chance(0.05),
      arguments: random.pick([unknown(), { 'x-message-ttl': 0, 'x-delayed-type': 'topic' }]),
    })
  const binding = (): [source: string, key: string, args: object] => [
    random.pick(exchanges),
    random.pick(PATTERNS),
    random.pick([
      {},
      { 'x-team': 1 },
      { h: 1 },
      { 'x-match': 'any', h: 1, g: 'x' },
      { 'x-match': 'all', h: 1, g: 'x' },
    ]),
  ]
  const bindings: [string, ...ReturnType<typeof binding>][] = []
  const bind = () => channel.bindQueue(...bindings[bindings.push([random.pick(queues), ...binding()]) - 1]!)
  const publish = () => {
    // In RabbitMQ, a copy for a quorum queue races with the dead letter that another copy causes.
    const isForOneQueue = quorum.size > 0
    const [exchange, key] =
      isForOneQueue || random.chance(0.5) ? ['', random.pick(queues)] : [random.pick(exchanges), random.pick(KEYS)]
    const options = {
      mandatory: random.chance(0.5),
      ...random.pick([{}, { priority: 1 }, { priority: 9 }, { expiration: '600000' }, { correlationId: 'ç' }]),
      ...random.pick([{}, {}, { CC: random.pick(isForOneQueue ? KEYS : [...KEYS, ...queues]) }]),
      headers: random.pick([{}, { h: 1 }, { h: 1, g: 'x' }, { g: 'x', f: 2.5, list: [true, null] }]),
    }
    const body = Buffer.from(`${answers.length}${random.pick(['', 'é', '\xff'])}`, random.pick(['utf8', 'latin1']))
    return new Promise((resolve) => channel.publish(exchange, key, body, options, (error) => resolve(!error)))
  }
  // In 3.10, several returned messages of a quorum queue change places, and its delivery limit lets a consumer exceed
  // its prefetch. So only `keepReturning` returns messages to it.
  const mayHold = (queue: string): boolean => major === 4 || !quorum.has(queue)
  const consume = async () => {
    const queue = random.pick(queues)
    const noAck = random.chance(0.2) || !mayHold(queue)
    // RabbitMQ's quorum queues admit a second consumer even if it is exclusive.
    if (quorum.has(queue) && consumed.has(queue)) return
    const options = { consumerTag: consumed.has(queue) ? 'second' : queue, noAck, exclusive: consumed.has(queue) }
    await channel.consume(queue, (message) => arrived.push([`${queue}${noAck ? ' without ack' : ''}`, message]), {
      ...options,
      arguments: { ...unknown(), ...timeout() },
    })
    consumed.add(queue)
  }
  const get = async () => {
    const queue = random.pick(queues)
    const message = await channel.get(queue, { noAck: !mayHold(queue) })
    if (message !== false) arrived.push([mayHold(queue) ? 'got' : 'got without ack', message])
  }
  const end = () => {
    const [message] = unacked.splice(random.between(0, Math.max(0, unacked.length - 1)), 1)
    const verdict = random.pick(['ack', 'requeue', 'reject', 'reject'])
    if (message === undefined) return
    if (verdict === 'ack') channel.ack(message)
    else if (random.chance(0.5)) channel.reject(message, verdict === 'requeue')
    else channel.nack(message, false, verdict === 'requeue')
  }
  const publishBacklog = async () => {
    const queue = random.pick([...quorum])
    for (const letter of 'abcd') {
      const options = random.pick([{}, { priority: 4 }, { priority: 5 }, { priority: 9 }])
      await new Promise((resolve) => channel.sendToQueue(queue, Buffer.from(answers.length + letter), options, resolve))
      await rest()
    }
  }
  const keepReturning = async () => {
    const queue = random.pick([...quorum])
    const seen: unknown[] = []
    while (seen.length < MOST_RETURNS && !consumed.has(queue)) {
      const message = await channel.get(queue)
      if (message === false) break
      seen.push(show(message, major, quorum))
      channel.reject(message, true)
      await rest()
    }
    return seen
  }
  const deleteQueue = (queue = random.pick(queues)) =>
    // RabbitMQ's quorum queues lack the conditions.
    channel.deleteQueue(queue, quorum.has(queue) ? {} : random.pick([{}, { ifEmpty: true }, { ifUnused: true }]))
  const rare = [
    declareQueue,
    declareExchange,
    () => channel.purgeQueue(random.pick(queues)),
    deleteQueue,
    ...(quorum.size > 0 ? [keepReturning, keepReturning] : []),
    () => channel.deleteExchange(random.pick(exchanges), { ifUnused: random.chance(0.7) }),
    () => channel.unbindQueue(...random.pick(bindings)),
    () => channel.bindExchange(random.pick(exchanges), ...binding()),
    () => channel.checkExchange(random.pick(exchanges)),
    () => channel.prefetch(random.between(0, 2)),
    () => channel.cancel([random.pick(queues)].find((queue) => consumed.delete(queue)) ?? 'none'),
    () => void (unacked.splice(0).length > 0 && channel.ackAll()),
    () => channel.ack({ fields: { deliveryTag: 9999 } } as Message),
    () => channel.close().then(open),
  ]
  const usual = [...Array(8).fill(publish), end, end, end, get, get, consume, bind]
  if (quorum.size > 0) usual.push(publishBacklog, get, end)

  const counters = new Map<string, Channel>()
  /** The count of each queue, or the code with which it is missing. */
  const countAll = () =>
    Promise.all(
      queues.map(async (queue) => {
        const other =
          counters.get(queue) ?? (await connection.createChannel()).on('error', () => counters.delete(queue))
        counters.set(queue, other)
        return other.checkQueue(queue).then(comparable, ({ code }) => code)
      }),
    )
  const rest = async () => {
    let counts: unknown
    for (let round = 0; round < ROUNDS_TO_REST; round++) {
      // The reply to this comes after the channel's earlier work.
      if (closedWith === null) await channel.checkExchange('amq.direct').catch(() => {})
      if (quorum.size > 0) await awaitCommit?.()
      counts = await countAll()
    }
    return counts
  }
  const step = async (method: () => unknown) => {
    const reply = await (async () => method())().catch(() => 'refused')
    const counts = await rest()
    const messages = arrived.sort(([a], [b]) => a.localeCompare(b))
    arrived = []
    for (const [source, message] of messages) {
      if (message === null) consumed.delete(source.split(' ')[0]!)
      else if (source !== 'returned' && !source.endsWith('without ack')) unacked.push(message)
    }
    // RabbitMQ may deliver what a failing method has caused, or close the channel first.
    const shown =
      closedWith === null ? messages.map(([source, message]) => [source, message && show(message, major, quorum)]) : []
    answers.push({ method: method.name || `${method}`, reply, closedWith, counts, shown })
    if (closedWith !== null) await open()
  }

  try {
    await open()
    for (const name of exchanges) await declareExchange(name)
    for (const name of queues) await declareQueue(name)
    for (let i = 0; i < 5; i++) await bind()
    await channel.prefetch(random.between(0, 2))
    for (let i = 0; i < STEPS; i++) await step(random.pick(random.chance(0.2) ? rare : usual))
    await channel.close()
    await open()
    await deleteAll(channel, seed)
    return answers
  } finally {
    await connection.close().catch(() => {})
  }
}

/** A message without its times, and without the differences that docs/reference/amqp.md lists. */
function show({ fields: given, properties, content }: Message, major: Major, quorum: ReadonlySet<string>) {
  const { deliveryTag: _, ...fields } = given
  const { headers = {} } = properties
  const deaths = headers['x-death'] ?? []
  for (const death of deaths) death.time.value = 0
  if (major === 3) {
    // RabbitMQ has these only from 3.13 on.
    for (const name of ['exchange', 'queue', 'reason']) delete headers[`x-last-death-${name}`]
    deaths.push(...deaths.splice(1).sort((a, b) => (a.queue + a.reason).localeCompare(b.queue + b.reason)))
    if (headers['x-delivery-count'] === 0) delete headers['x-delivery-count']
  }
  if (major === 4 && deaths.length > 0) delete headers.CC
  const inheritsCount = major === 4 && deaths.some(({ queue }) => quorum.has(queue))
  if (inheritsCount) {
    fields.redelivered = false
    delete headers['x-delivery-count']
  }
  return { fields, properties, body: content.toString('hex') }
}
