/** The methods that declare, bind and delete, also for the management API. Each returns the fields of its reply. */

import { randomUUID } from 'node:crypto'
import { alternateForwarding, bindingForwarding, deadLetterForwarding } from '../../../protocol/forwarding.ts'
import { RPC_QUEUE } from '../../services/rpc-handler.ts'
import type { Guard } from '../access/rights.ts'
import { checkDeduplication } from '../arguments.ts'
import { keepIgnored } from '../ignored-arguments.ts'
import { comparable, isQuorum, isReplicated, type QueueSettings, readSettings } from '../queues/settings.ts'
import { modeOf, withMode } from '../queues/versions.ts'
import type { Binding } from '../routing/exchange.ts'
import { readBindingArguments } from '../routing/headers.ts'
import { checkExchangeType, comparableExchange, readExchange } from '../routing/settings.ts'
import type { Vhost } from '../vhost.ts'
import type { Arguments, Methods } from '../wire/methods.ts'
import { refuse } from '../wire/refusal.ts'
import { type ChannelContext, REPLY_TO, withoutBreaks } from './context.ts'

const PREFIX_BYTES = 64

/** `randomBytes` takes many times as long, and thousands of consumers come at once after a takeover. */
export const uniqueName = (prefix: string): string =>
  prefix + Buffer.from(randomUUID().replaceAll('-', ''), 'hex').toString('base64url', 0, 16)

/** How the name of a server-named queue begins. @throws {Refusal} */
function prefixOf({ 'x-name-prefix': given }: Arguments): string {
  if (typeof given !== 'string' || given === '') return 'amq.gen'
  const prefix = withoutBreaks(given)
  if (Buffer.byteLength(given) > PREFIX_BYTES)
    refuse('PRECONDITION_FAILED', `Queue name prefix '${prefix}' exceeds the ${PREFIX_BYTES}-byte limit`)
  // These names would reach the queues of direct replies, and the hidden ones.
  if (prefix.startsWith('amq.rabbitmq.')) checkNotReserved('queue', prefix)
  return prefix
}

function checkSame(what: string, known: Arguments, given: Arguments): void {
  const name = Object.keys(known).find((one) => known[one] !== given[one])
  if (name === undefined) return
  const [current, received] = [known[name], given[name]].map((value) => (value == null ? 'none' : `'${value}'`))
  refuse(
    'PRECONDITION_FAILED',
    `inequivalent arg '${name}' for ${what}: received ${received} but current is ${current}`,
  )
}

function checkNotReserved(what: string, name: string): void {
  if (name.startsWith('amq.')) refuse('ACCESS_REFUSED', `${what} name '${name}' contains reserved prefix 'amq.*'`)
}

function exchangeName(given: string): string {
  return withoutBreaks(given) || refuse('ACCESS_REFUSED', 'operation not permitted on the default exchange')
}

export async function declareExchange(channel: ChannelContext, fields: Methods['ExchangeDeclare']): Promise<void> {
  const { vhost, guard, permissions } = channel
  if (!fields.passive) checkExchangeType(fields.type)
  const name = exchangeName(fields.exchange)
  if (fields.passive || vhost.exchanges.get(name) !== undefined) guard?.demandAny(name)
  if (fields.passive) permissions?.demandAny('exchange', name)
  if (fields.passive) return void channel.exchange(name)
  permissions?.demand('configure', 'exchange', name)
  const settings = { ...readExchange(fields), ...keepIgnored('exchange', fields.arguments, fields.type) }
  if (vhost.exchanges.get(name) === undefined) {
    checkNotReserved('exchange', name)
    guard?.demand('manage', name)
    if (settings.alternate !== null) {
      guard?.demandAll(alternateForwarding(name, settings.alternate).needs)
      permissions?.demand('read', 'exchange', name)
      channel.demandExchange('write', settings.alternate)
    }
  }
  const { owner } = channel.link.login
  const exchange = await vhost.declareExchange(name, settings, owner)
  checkSame(
    `exchange '${name}' in vhost '${vhost.name}'`,
    comparableExchange(exchange.settings),
    comparableExchange(settings),
  )
  vhost.common.options.logUnknown?.('exchange', fields.arguments, {
    vhost: vhost.name,
    exchange: name,
    type: fields.type,
  })
  if (exchange.owners !== undefined) await vhost.shareExchange(exchange, owner)
}

export async function deleteExchange(
  { vhost, guard, permissions }: ChannelContext,
  fields: Methods['ExchangeDelete'],
): Promise<void> {
  const name = exchangeName(fields.exchange)
  guard?.demand('manage', name)
  permissions?.demand('configure', 'exchange', name)
  if (name.startsWith('amq.') || vhost.isEvents(name))
    refuse('ACCESS_REFUSED', `deletion of system exchange '${name}' in vhost '${vhost.name}' not allowed`)
  const exchange = vhost.exchanges.get(name)
  if (exchange === undefined) return
  if (fields.ifUnused && exchange.bindings.size > 0)
    refuse('PRECONDITION_FAILED', `exchange '${name}' in vhost '${vhost.name}' in use`)
  await vhost.deleteExchange(exchange)
}

async function checkMayDeclare(vhost: Vhost, guard: Guard, name: string, settings: QueueSettings): Promise<void> {
  const known = vhost.queues.get(name)
  if (known !== undefined) return guard.demandOnQueue('any', name, known)
  if (settings.exclusive) guard.demandOnQueue('manage', name, undefined)
  else guard.demand('manage', name)
  guard.demandAll(deadLetterForwarding(name, settings, vhost.sendNames)?.needs ?? {})
  const channel = isReplicated(settings) ? await vhost.sharedChannelOf(name) : undefined
  if (channel !== undefined) guard.demand('manage', channel)
}

function demandDeadLetters(channel: ChannelContext, name: string, { arguments: given }: QueueSettings): void {
  const { 'x-dead-letter-exchange': exchange, 'x-dead-letter-routing-key': key } = given
  if (exchange === undefined || channel.vhost.queues.has(name)) return
  channel.permissions?.demand('read', 'queue', name)
  channel.demandExchange('write', exchange)
  if (key !== undefined) channel.permissions?.demandTopics('write', channel.vhost.exchanges.get(exchange), [key])
}

export async function declareQueue(channel: ChannelContext, fields: Methods['QueueDeclare']): Promise<object> {
  const { vhost, link } = channel
  // A server asks so whether the client that waits for its reply is still there.
  if (fields.queue.startsWith(`${REPLY_TO}.`) && !vhost.queues.has(fields.queue)) channel.queue(fields.queue, 'any')
  if (fields.queue.startsWith(REPLY_TO) || withoutBreaks(fields.queue) === RPC_QUEUE)
    return { queue: fields.queue, messageCount: 0, consumerCount: 1 }
  const given = fields.passive ? channel.queueName(fields.queue) : withoutBreaks(fields.queue)
  const [known, name] = [vhost.queues.get(given), given || uniqueName(`${prefixOf(fields.arguments)}-`)]
  if (fields.passive) channel.permissions?.demandAny('queue', name)
  else channel.permissions?.demand('configure', 'queue', name)
  // The count comes first, because it makes the listener forget a queue that a native client has deleted.
  const counted = known?.store.isShared || known?.isDeleting ? await channel.queue(known.name, 'any').declare() : null
  let queue = fields.passive ? channel.queue(fields.queue, 'any') : null
  if (queue === null) {
    // A queue from before its virtual host's default type stays as it is.
    const prefersQuorum = vhost.defined.prefersQuorum && (known === undefined || isQuorum(known.declared))
    const settings = { ...readSettings(fields, prefersQuorum), ...keepIgnored('queue', fields.arguments) }
    checkDeduplication(fields.arguments, vhost.common.options.conf)
    checkNotReserved('queue', vhost.queues.has(given) ? '' : given)
    demandDeadLetters(channel, name, settings)
    if (channel.guard !== null) await checkMayDeclare(vhost, channel.guard, name, settings)
    queue = await vhost.declareQueue(name, withMode(settings, vhost.common.rules), link, link.login.owner)
    if (queue.owner !== (settings.exclusive ? link : null)) channel.refuseLocked(queue)
    const repeated = withMode(settings, modeOf(queue.declared))
    checkSame(`queue '${queue.name}' in vhost '${vhost.name}'`, comparable(queue.declared), comparable(repeated))
    const timeout = settings.arguments['x-consumer-timeout']
    if (timeout !== undefined && timeout !== queue.declared.arguments['x-consumer-timeout'])
      vhost.warn('x-consumer-timeout has no effect on a queue that exists; give it to the consumer', {
        queue: name,
      })
    vhost.common.options.logUnknown?.('queue', fields.arguments, { vhost: vhost.name, queue: name })
    if (queue.owners !== undefined) await vhost.shareQueue(queue, link.login.owner)
  }
  channel.lastQueue = queue.name
  const messageCount = (queue === known ? counted : null) ?? (await queue.declare())
  return { queue: queue.name, messageCount, consumerCount: queue.consumers.size }
}

export async function purgeQueue(channel: ChannelContext, fields: Methods['QueuePurge']): Promise<object> {
  return { messageCount: await channel.queue(fields.queue, 'manage', 'read').purge() }
}

export async function deleteQueue(channel: ChannelContext, fields: Methods['QueueDelete']): Promise<object> {
  const queue = channel.findQueue(fields.queue, 'manage', 'configure')
  if (queue === undefined) return { messageCount: 0 }
  const result = await queue.delete(fields)
  if (typeof result === 'string')
    refuse('PRECONDITION_FAILED', `queue '${queue.name}' in vhost '${channel.vhost.name}' ${result}`)
  return { messageCount: result }
}

type BindFields = Methods['QueueBind'] | Methods['ExchangeBind']

function bindingOf(channel: ChannelContext, fields: BindFields): Binding {
  const rest = { key: fields.routingKey, ...readBindingArguments(fields.arguments, fields.table) }
  if ('source' in fields)
    return {
      source: exchangeName(fields.source),
      to: 'exchange',
      destination: exchangeName(fields.destination),
      ...rest,
    }
  const destination = channel.queueName(fields.queue)
  // Without a queue and a key, the last queue's name is the key too.
  if (fields.queue === '' && rest.key === '') rest.key = destination
  return { source: exchangeName(fields.exchange), to: 'queue', destination, ...rest }
}

/** A user needs the same permissions to bind and to unbind. */
function demandBinding(channel: ChannelContext, { source, to, destination, key }: Binding): void {
  if (to === 'queue') channel.permissions?.demand('write', 'queue', destination)
  else channel.demandExchange('write', destination)
  channel.demandExchange('read', source)
  channel.permissions?.demandTopics('read', channel.vhost.exchanges.get(source), [key])
}

export const bind = (channel: ChannelContext, fields: BindFields): Promise<void> =>
  addBinding(channel, bindingOf(channel, fields), fields.arguments)

/** @param given its arguments, of which the log names those without an effect */
export async function addBinding(channel: ChannelContext, binding: Binding, given: Arguments = {}): Promise<void> {
  checkBinding(channel, binding)
  const source = {
    vhost: channel.vhost.name,
    exchange: binding.source,
    type: channel.exchange(binding.source).settings.type,
  }
  channel.vhost.common.options.logUnknown?.('binding', given, source)
  const queue = binding.to === 'queue' ? channel.vhost.queues.get(binding.destination) : undefined
  if (!queue?.store.isShared) return channel.vhost.bind(binding, channel.link.login.owner)
  // The client cannot use the queue while it waits for the cluster.
  await queue.disuse.during(async () => {
    // The count makes the listener forget a queue that a native client has deleted.
    await queue.count()
    checkBinding(channel, binding)
    await channel.vhost.bind(binding, channel.link.login.owner)
  })
}

/** @throws {Refusal} without the rights, or if an end is missing */
function checkBinding(channel: ChannelContext, binding: Binding): void {
  const { source, to, destination } = binding
  demandBinding(channel, binding)
  const exchange = channel.vhost.exchanges.get(source)
  const isWorking = exchange?.find(binding).some((one) => !exchange.isStopped(one))
  if (!isWorking) channel.guard?.demandAll(bindingForwarding(binding, channel.vhost.sendNames).needs)
  channel.exchange(source)
  if (to === 'queue') channel.queue(destination, isWorking ? 'any' : 'send')
  else {
    channel.guard?.demandAny(destination)
    channel.exchange(destination)
  }
}

export const unbind = (channel: ChannelContext, fields: BindFields): Promise<void> =>
  removeBinding(channel, bindingOf(channel, fields))

export function removeBinding(channel: ChannelContext, binding: Binding): Promise<void> {
  exchangeName(binding.source)
  demandBinding(channel, binding)
  if (binding.to === 'queue') channel.findQueue(binding.destination, 'manage')
  else channel.guard?.demand('manage', binding.destination)
  return channel.vhost.unbind(binding)
}
