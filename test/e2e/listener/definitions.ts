/** The definitions that RabbitMQ gets for a comparison, and what each of their users may do. */
import { type ConfirmChannel, connect } from 'amqplib'
import type { Major } from '../../support/cluster/rabbitmq.ts'
import { POLICIES_FOR_ACKS } from './ack-limits.ts'
import { drawOperatorPolicies, drawPolicies, policiesForKeys } from './policies.ts'

const PASSWORD = 'sénha: 1'
const ALL = { configure: '.*', write: '.*', read: '.*' }
const FLAGS = { vhost: 'shop', durable: true, auto_delete: false }
const PERMISSIONS = {
  all: ALL,
  joão: ALL,
  none: { configure: '', write: '', read: '' },
  configure: { ...ALL, write: '^$', read: '^$' },
  unread: { ...ALL, read: '' },
  unwritten: { ...ALL, write: '' },
  patterns: { configure: '^(new|amq\\.gen-)', write: 'ders|^amq\\.default$', read: '^events$|^new' },
}

/** @param seeds each gets a virtual host with random policies */
export function definitionsFor(seeds: readonly number[], major: Major): object {
  const vhosts = ['/', ...seeds.map((seed) => `v${seed}`)]
  const binding = { vhost: 'shop', routing_key: '#', arguments: {} }
  return {
    vhosts: [...vhosts, 'shop'].map((name) => ({ name })),
    users: [
      { name: 'guest', password: 'guest', tags: 'administrator' },
      ...Object.keys(PERMISSIONS).map((name) => ({
        name,
        password: PASSWORD,
        tags: name === 'all' ? 'impersonator' : '',
      })),
    ],
    permissions: [
      ...vhosts.map((vhost) => ({ user: 'guest', vhost, ...ALL })),
      ...Object.entries(PERMISSIONS).map(([user, patterns]) => ({ user, vhost: 'shop', ...patterns })),
    ],
    topic_permissions: [{ user: 'joão', vhost: 'shop', exchange: 'events', write: '^{username}\\.', read: '^{vhost}' }],
    policies: [
      ...seeds.flatMap((seed) => drawPolicies(seed, major)),
      ...policiesForKeys(major),
      ...(major === 4
        ? POLICIES_FOR_ACKS
        : [{ vhost: 'shop', name: 'ha', pattern: '', definition: { 'ha-mode': 'all' } }]),
    ],
    parameters: seeds.flatMap(drawOperatorPolicies),
    exchanges: [{ name: 'events', type: 'topic', ...FLAGS, arguments: {} }],
    queues: [
      { name: 'orders', ...FLAGS, arguments: { 'x-max-priority': 5 } },
      { name: 'audit', ...FLAGS, arguments: { 'x-queue-type': 'quorum' } },
    ],
    bindings: [
      { ...binding, source: 'events', destination: 'amq.match', destination_type: 'exchange' },
      { ...binding, source: 'amq.match', destination: 'orders', destination_type: 'queue', arguments: { size: 1 } },
    ],
  }
}

function publish(channel: ConfirmChannel, exchange: string, key: string, options = {}): Promise<void> {
  channel.publish(exchange, key, Buffer.of(1), options)
  return channel.waitForConfirms()
}

const METHODS: ((channel: ConfirmChannel) => Promise<unknown>)[] = [
  (channel) => channel.assertQueue('orders', { maxPriority: 5 }),
  (channel) => channel.assertQueue('audit'),
  (channel) => channel.assertQueue('', { exclusive: true }),
  (channel) => channel.assertQueue('new', { deadLetterExchange: '' }),
  (channel) => channel.deleteQueue('new'),
  (channel) => channel.assertExchange('new', 'direct', { alternateExchange: 'events' }),
  (channel) => channel.deleteExchange('new'),
  (channel) => channel.checkExchange('events'),
  ...['shop.a', '#'].flatMap((key): typeof METHODS => [
    (channel) => channel.bindQueue('orders', 'events', key),
    (channel) => channel.unbindQueue('orders', 'events', key),
    (channel) => channel.bindExchange('amq.direct', 'events', key),
    (channel) => channel.unbindExchange('amq.direct', 'events', key),
  ]),
  (channel) => publish(channel, '', 'orders'),
  (channel) => publish(channel, '', 'orders', { userId: 'none' }),
  (channel) => publish(channel, 'events', 'joão.a', { headers: { size: 1 } }),
  (channel) => publish(channel, 'events', 'ana.a'),
  (channel) => publish(channel, 'missing', ''),
  (channel) => channel.checkQueue('orders'),
  (channel) => channel.purgeQueue('orders'),
  (channel) => channel.get('missing'),
  (channel) => channel.consume('audit', () => {}),
  (channel) => channel.consume('amq.rabbitmq.reply-to', () => {}, { noAck: true }),
]

/** @returns for each user and method, the code of the refusal or the count of messages */
export async function tryPermissions(port: number): Promise<string[]> {
  const answers: string[] = []
  for (const username of Object.keys(PERMISSIONS)) {
    const open = (vhost: string, password: string) =>
      connect({ hostname: '127.0.0.1', port, username, password, vhost }, { noDelay: true })
    for (const refused of [() => open('/', PASSWORD), () => open('shop', 'wrong')])
      answers.push(
        await refused().then(
          (link) => link.close().then(() => 'open'),
          ({ message }) => message.slice(0, 40),
        ),
      )
    const connection = await open('shop', PASSWORD)
    for (const method of METHODS) {
      // RabbitMQ asks for a permission for passive declarations only from 4.2.7 on.
      if (username === 'none' && /\.check(Queue|Exchange)/.test(`${method}`)) continue
      let code = 200
      const channel = (await connection.createConfirmChannel()).on('error', (error) => {
        code = (error as Error & { code: number }).code
      })
      const reply = (await method(channel).catch(() => {})) as { messageCount?: number } | undefined
      answers.push(`${username}, ${method}: ${code} ${reply?.messageCount}`)
    }
    await connection.close()
  }
  return answers
}
