/** Checks a published message, and gives it to its queues. */
import type { Guard } from '../access/rights.ts'
import { counts } from '../counts.ts'
import {
  headersOf,
  KEY_BYTES,
  keysIn,
  type Message,
  readExpiration,
  sizeOf,
  withHeaders,
  withProperties,
} from '../message.ts'
import { OVERFLOW } from '../queues/queue.ts'
import type { Vhost } from '../vhost.ts'
import type { Methods } from '../wire/methods.ts'
import { readProperties } from '../wire/properties.ts'
import { Refusal, refuse } from '../wire/refusal.ts'
import { without } from '../wire/tables.ts'
import type { Confirms } from './confirms.ts'
import { type ChannelContext, REPLY_TO } from './context.ts'

export type Publication = { message: Message; keys: string[]; isMandatory: boolean }

const NO_ROUTE = { replyCode: 312, replyText: 'NO_ROUTE' }

/** @throws {Refusal} */
export function readPublication(
  channel: ChannelContext,
  { exchange, routingKey, mandatory, immediate }: Methods['BasicPublish'],
  raw: Buffer,
  body: Buffer,
): Publication {
  const properties = readProperties(raw)
  if (immediate) refuse('NOT_IMPLEMENTED', 'immediate=true')
  if (exchange !== '' && channel.exchange(exchange).settings.internal)
    refuse('ACCESS_REFUSED', `cannot publish to internal exchange '${exchange}' in vhost '/'`)
  const [claimed, { user }] = [properties.user_id?.toString(), channel.link.login]
  if (claimed !== undefined && claimed !== user)
    refuse('PRECONDITION_FAILED', `user_id property set to '${claimed}' but authenticated user was '${user}'`)
  if (readExpiration(properties.expiration?.toString()) === null)
    refuse('PRECONDITION_FAILED', `invalid expiration '${properties.expiration}': it must be a number of ms`)
  let message: Message = { exchange, routingKey, properties, raw, body }
  if (properties.reply_to?.toString() === REPLY_TO) {
    const queue = channel.replyQueue ?? refuse('PRECONDITION_FAILED', 'fast reply consumer does not exist')
    message = withProperties(message, { reply_to: Buffer.from(queue) })
  }
  const keys = [routingKey, ...keysIn(message, 'CC'), ...keysIn(message, 'BCC')]
  if (properties.headers?.includes('BCC')) message = withHeaders(message, without(headersOf(message), 'BCC'))
  return { message, keys, isMandatory: mandatory }
}

export const bytesOf = ({ message, keys }: Publication): number => sizeOf(message) + keys.length * KEY_BYTES

/** @param own its queues that Compasso answers itself. The cluster checks the calls that such a request makes. */
function checkMaySend(vhost: Vhost, guard: Guard, { message, keys }: Publication, own: readonly string[]): void {
  if (message.exchange !== '') return guard.demand('send', message.exchange)
  const replyTo = own.length === 0 ? undefined : message.properties.reply_to?.toString()
  for (const name of [...keys.filter((key) => !own.includes(key)), ...(replyTo ? [replyTo] : [])])
    guard.demandOnQueue('send', name, vhost.queues.get(name))
}

/** A message is confirmed when all its copies are stored. @throws {Refusal} before any is */
export function publish(channel: ChannelContext, publication: Publication, confirms: Confirms | null): void {
  const [{ vhost, link, guard }, { message, keys, isMandatory }] = [channel, publication]
  const [queues, own] = [vhost.route(message, keys), vhost.ownQueuesOf(message, keys)]
  if (guard !== null) checkMaySend(vhost, guard, publication, own)
  for (const name of own) vhost.requests.check(name, message)
  for (const { name, store } of queues) {
    const why = store.whyNot(message)
    if (why !== null) refuse('PRECONDITION_FAILED', `message for queue '${name}': ${why}`)
  }
  const { exchange, routingKey } = message
  counts.total.published++
  if (queues.length + own.length === 0 && isMandatory) {
    counts.total.returned++
    channel.send('BasicReturn', { ...NO_ROUTE, exchange, routingKey }, message)
  }
  const [tag, size] = [confirms?.nextTag() ?? 0, sizeOf(message)]
  const end = channel.begin()
  let left = queues.length + own.length + 1
  let failure: string | null = null
  const onStored = (why: string | null): void => {
    if (why !== null && (failure === null || failure === OVERFLOW)) failure = why
    if (--left > 0) return
    link.unconfirmed.add(-size)
    if (confirms !== null) confirms[failure === null ? 'ack' : 'nack'](tag)
    // Without confirms, only this tells the publisher.
    else if (failure !== null && failure !== OVERFLOW)
      channel.fail(new Refusal('PRECONDITION_FAILED', `a message was not stored: ${failure}`))
    end()
  }
  link.unconfirmed.add(size)
  for (const queue of queues) queue.put(message, onStored)
  for (const name of own) vhost.requests.put(name, message, link.login.client, onStored)
  onStored(null)
}
