/** The policies of a comparison with RabbitMQ: random ones for the sequences, and one for each key. */
import { connect } from 'amqplib'
import { createRandom } from '../../../sim/random.ts'
import type { Major } from '../../support/cluster/rabbitmq.ts'
import { hasQuorumQueues, LONG_MS } from './sequences.ts'

const MIRRORS = {
  'ha-mode': 'exactly',
  'ha-params': 1,
  'ha-sync-mode': 'automatic',
  'ha-sync-batch-size': 10,
  'ha-promote-on-shutdown': 'always',
  'ha-promote-on-failure': 'always',
}
const KEYS_OF_VERSION = {
  3: [{ 'ha-mode': 'all' }, MIRRORS],
  4: [
    { 'delivery-limit': -1 },
    { 'consumer-timeout': LONG_MS },
    { 'target-group-size': 1 },
    { 'stream-filter-size-bytes': 32 },
  ],
}

/** With those that `drawPolicies` names, these are the keys that this version takes without a plug-in. */
const rareKeys = (major: Major): object[] => [
  { expires: LONG_MS },
  { 'delivery-limit': 1 },
  { 'dead-letter-strategy': 'at-most-once' },
  { 'queue-mode': 'lazy' },
  { 'queue-version': 2 },
  { 'queue-master-locator': 'client-local' },
  { 'queue-leader-locator': 'client-local' },
  { 'max-in-memory-length': 1 },
  { 'max-in-memory-bytes': 1 },
  { 'max-age': '1D', 'max-length-bytes': 1 },
  { 'stream-max-segment-size-bytes': 1_000_000 },
  { 'initial-cluster-size': 1 },
  ...KEYS_OF_VERSION[major],
]

const PATTERNS = ['.*', '^[px]', 'q|y', '[^pz]$']

export function drawPolicies(seed: number, major: Major): object[] {
  const random = createRandom(seed + 1e6)
  const targets = [
    'all',
    'all',
    'queues',
    'exchanges',
    ...(major === 4 ? ['classic_queues', 'quorum_queues', 'streams'] : []),
  ]
  // RabbitMQ's quorum queues overshoot before they refuse, and their dead letters race with other queues' requeues.
  const overflow = hasQuorumQueues(seed) ? 'drop-head' : 'reject-publish'
  return [1, 2, 3, 4].map((priority) => ({
    vhost: `v${seed}`,
    name: `${priority}`,
    priority: priority * random.pick([1, -1]),
    pattern: random.pick(PATTERNS),
    'apply-to': random.pick(targets),
    definition: {
      ...random.pick([{ 'message-ttl': LONG_MS }, { 'max-length': 1 }, { 'max-length': 3 }]),
      ...random.pick([{}, { overflow }, { overflow: 'drop-head' }]),
      ...random.pick([
        {},
        { 'dead-letter-exchange': 'x' },
        { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'r' },
      ]),
      ...random.pick([{}, { 'alternate-exchange': 'z' }]),
      ...(random.chance(0.7) ? random.pick(rareKeys(major)) : {}),
    },
  }))
}

export function drawOperatorPolicies(seed: number): object[] {
  const random = createRandom(seed + 2e6)
  const definition = {
    'max-length': 2,
    ...random.pick([{}, {}, { 'delivery-limit': 2 }, { 'max-in-memory-length': 1 }, { expires: LONG_MS }]),
  }
  const value = { pattern: random.pick(PATTERNS), 'apply-to': 'queues', priority: 0, definition }
  return random.chance(0.4) ? [{ vhost: `v${seed}`, component: 'operator_policy', name: 'limits', value }] : []
}

const triedKeys = (major: Major): object[] => [
  ...rareKeys(major),
  { overflow: 'reject-publish' },
  // Compasso's rules for RabbitMQ 3 differ on purpose in this value, so a second key makes quorum queues skip it.
  { overflow: 'reject-publish-dlx', ...(major === 3 && { 'queue-mode': 'default' }) },
  { overflow: 'reject-publish', 'dead-letter-strategy': 'at-least-once' },
]

/** A queue that skips the policy of its key may be longer. */
export const policiesForKeys = (major: Major): object[] => [
  { vhost: '/', name: 'next', pattern: '^key-', priority: 0, definition: { 'max-length': 2 } },
  ...triedKeys(major).map((key, index) => ({
    vhost: '/',
    name: `key-${index}`,
    pattern: `^key-${index}-`,
    priority: 1,
    definition: { ...key, 'max-length': 1 },
  })),
]

/** @returns for each key and type of queue, the oldest of four messages that has stayed */
export async function tryKeys(url: string, major: Major): Promise<string[]> {
  const connection = await connect(url, { noDelay: true })
  const channel = await connection.createConfirmChannel()
  const answers: string[] = []
  for (const [index, key] of triedKeys(major).entries())
    for (const type of ['classic', 'quorum']) {
      const { queue } = await channel.assertQueue(`key-${index}-${type}`, { arguments: { 'x-queue-type': type } })
      for (const body of '1234')
        await new Promise((resolve) => channel.sendToQueue(queue, Buffer.from(body), {}, resolve))
      const oldest = await channel.get(queue)
      answers.push(`${JSON.stringify(key)}, ${type}: ${oldest === false ? 'none' : oldest.content}`)
    }
  await connection.close()
  return answers
}
