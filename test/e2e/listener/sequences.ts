/**
 * A seeded random sequence of methods, and all that a broker answers. After each method it waits until the broker is at
 * rest, and it avoids what depends on timing in RabbitMQ: expiry, a prefetch for the channel, and two consumers that
 * share a queue.
 */
import { type Channel, type ConfirmChannel, connect, type Message } from 'amqplib'
import { createRandom } from '../../../sim/random.ts'
import { waitFor } from '../../support/wait.ts'

const STEPS = 45
const KEYS = ['a', 'a.b', 'b', '']
const PATTERNS = [...KEYS, '#', '*', 'a.#', '*.b', '#.b.#']
/** A dead letter may pass two queues, and RabbitMQ sends a delivery after the count that follows it. */
const ROUNDS_TO_REST = 3
const RESOURCE_LOCKED = 405

/** An even seed has a virtual host of its own, with the same names as the others. */
export const hasVhost = (seed: number): boolean => seed % 2 === 0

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

export async function runSequence(url: string, seed: number): Promise<unknown[]> {
  const random = createRandom(seed)
  const { queues, exchanges } = namesOf(seed)
  const connection = await connectFor(url, seed)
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
  const queueOptions = () => ({
    ...random.pick([{ durable: true }, { durable: false }, { exclusive: true }, { durable: false, autoDelete: true }]),
    ...random.pick([{}, {}, { autoDelete: true }]),
    arguments: {
      ...random.pick([{}, {}, { 'x-max-length': 2 }, { 'x-max-length': 2, 'x-overflow': 'reject-publish' }]),
      ...random.pick([{}, {}, { 'x-max-priority': 2 }]),
      ...random.pick([
        {},
        { 'x-dead-letter-exchange': random.pick(exchanges) },
        { 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': random.pick(queues) },
      ]),
    },
  })
  const declareQueue = (queue = random.pick(queues)) => channel.assertQueue(queue, queueOptions())
  const declareExchange = (exchange = random.pick(exchanges)) =>
    channel.assertExchange(exchange, random.pick(['direct', 'fanout', 'topic', 'headers']), {
      ...random.pick([{}, {}, { durable: false }, { autoDelete: true }, { alternateExchange: random.pick(exchanges) }]),
      internal: random.chance(0.05),
    })
  const binding = (): [source: string, key: string, args: object] => [
    random.pick(exchanges),
    random.pick(PATTERNS),
    random.pick([{}, { h: 1 }, { 'x-match': 'any', h: 1, g: 'x' }, { 'x-match': 'all', h: 1, g: 'x' }]),
  ]
  const bindings: [string, ...ReturnType<typeof binding>][] = []
  const bind = () => channel.bindQueue(...bindings[bindings.push([random.pick(queues), ...binding()]) - 1]!)
  const publish = () => {
    const [exchange, key] = random.chance(0.5) ? ['', random.pick(queues)] : [random.pick(exchanges), random.pick(KEYS)]
    const options = {
      mandatory: random.chance(0.5),
      ...random.pick([{}, { priority: 1 }, { priority: 9 }, { expiration: '600000' }, { correlationId: 'ç' }]),
      ...random.pick([{}, {}, { CC: random.pick([...KEYS, ...queues]) }]),
      headers: random.pick([{}, { h: 1 }, { h: 1, g: 'x' }, { g: 'x', f: 2.5, list: [true, null] }]),
    }
    const body = Buffer.from(`${answers.length}${random.pick(['', 'é', '\xff'])}`, random.pick(['utf8', 'latin1']))
    return new Promise((resolve) => channel.publish(exchange, key, body, options, (error) => resolve(!error)))
  }
  const consume = async () => {
    const [queue, noAck] = [random.pick(queues), random.chance(0.2)]
    const options = { consumerTag: consumed.has(queue) ? 'second' : queue, noAck, exclusive: consumed.has(queue) }
    await channel.consume(
      queue,
      (message) => arrived.push([`${queue}${noAck ? ' without ack' : ''}`, message]),
      options,
    )
    consumed.add(queue)
  }
  const get = async () => {
    const message = await channel.get(random.pick(queues))
    if (message !== false) arrived.push(['got', message])
  }
  const end = () => {
    const [message] = unacked.splice(random.between(0, Math.max(0, unacked.length - 1)), 1)
    const verdict = random.pick(['ack', 'requeue', 'reject', 'reject'])
    if (message === undefined) return
    if (verdict === 'ack') channel.ack(message)
    else channel.nack(message, false, verdict === 'requeue')
  }
  const rare = [
    declareQueue,
    declareExchange,
    () => channel.purgeQueue(random.pick(queues)),
    () => channel.deleteQueue(random.pick(queues), random.pick([{}, { ifEmpty: true }, { ifUnused: true }])),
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

  const counters = new Map<string, Channel>()
  /** The count of each queue, or the code with which it is missing. */
  const countAll = () =>
    Promise.all(
      queues.map(async (queue) => {
        const other =
          counters.get(queue) ?? (await connection.createChannel()).on('error', () => counters.delete(queue))
        counters.set(queue, other)
        return other.checkQueue(queue).catch(({ code }) => code)
      }),
    )
  const step = async (method: () => unknown) => {
    const reply = await (async () => method())().catch(() => 'refused')
    let counts: unknown
    for (let round = 0; round < ROUNDS_TO_REST; round++) {
      // The reply to this comes after the channel's earlier work.
      if (closedWith === null) await channel.checkExchange('amq.direct').catch(() => {})
      counts = await countAll()
    }
    const messages = arrived.sort(([a], [b]) => a.localeCompare(b))
    arrived = []
    for (const [source, message] of messages) {
      if (message === null) consumed.delete(source.split(' ')[0]!)
      else if (source !== 'returned' && !source.endsWith('without ack')) unacked.push(message)
    }
    // RabbitMQ may deliver what a failing method has caused, or close the channel first.
    const shown = closedWith === null ? messages.map(([source, message]) => [source, message && show(message)]) : []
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

function show({ fields: { deliveryTag: _, ...fields }, properties, content }: Message) {
  for (const death of properties.headers?.['x-death'] ?? []) death.time.value = 0
  // RabbitMQ has these only from 3.13 on.
  for (const name of ['exchange', 'queue', 'reason']) delete properties.headers?.[`x-last-death-${name}`]
  return { fields, properties, body: content.toString('hex') }
}
