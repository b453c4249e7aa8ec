/** The routes that declare, bind, purge and delete, with the methods of AMQP. */
import { z } from 'zod'
import * as methods from '../channels/declaring.ts'
import { propertiesKeyOf } from '../routing/exchange.ts'
import { readBindingArguments } from '../routing/headers.ts'
import { fieldOf } from '../wire/from-json.ts'
import { checkName, flag, readBody, shortText, table } from './bodies.ts'
import { notFound } from './errors.ts'
import { type Ends, exchangeNamed, findBinding } from './objects.ts'
import { type Answer, afterPut, NO_CONTENT, type Request } from './request.ts'
import { openChannel } from './request-channel.ts'

const QUEUE = z.object({ durable: flag, auto_delete: flag, arguments: table.default({}) })
const EXCHANGE = QUEUE.extend({ type: shortText.default('direct'), internal: flag })
const BINDING = z.object({ routing_key: shortText.nullish(), arguments: table.default({}) })

/** A queue cannot be exclusive to a request. */
export async function putQueue(request: Request, vhost: string, queue: string): Promise<Answer> {
  const channel = openChannel(request, vhost)
  const { auto_delete: autoDelete, ...fields } = readBody(QUEUE, request.body)
  checkName(queue)
  const known = channel.vhost.queues.get(queue)
  await methods.declareQueue(channel, { ...fields, queue, autoDelete, passive: false, exclusive: false })
  return afterPut(channel.vhost.queues.get(queue) !== known)
}

export async function deleteQueue(request: Request, vhost: string, name: string): Promise<Answer> {
  const { name: queue } = request.viewer.queue(vhost, name)
  const [ifUnused, ifEmpty] = [isSet(request, 'if-unused'), isSet(request, 'if-empty')]
  await methods.deleteQueue(openChannel(request, vhost), { queue, ifUnused, ifEmpty })
  return NO_CONTENT
}

export async function purgeQueue(request: Request, vhost: string, name: string): Promise<Answer> {
  const { name: queue } = request.viewer.queue(vhost, name)
  await methods.purgeQueue(openChannel(request, vhost), { queue })
  return NO_CONTENT
}

export async function putExchange(request: Request, vhost: string, name: string): Promise<Answer> {
  const channel = openChannel(request, vhost)
  const { auto_delete: autoDelete, ...fields } = readBody(EXCHANGE, request.body)
  checkName(name)
  const isNew = channel.vhost.exchanges.get(name) === undefined
  await methods.declareExchange(channel, { ...fields, exchange: exchangeNamed(name), autoDelete, passive: false })
  return afterPut(isNew)
}

export async function deleteExchange(request: Request, vhost: string, name: string): Promise<Answer> {
  const exchange = exchangeNamed(name)
  if (!request.viewer.findsExchange(vhost, exchange)) throw notFound()
  await methods.deleteExchange(openChannel(request, vhost), { exchange, ifUnused: isSet(request, 'if-unused') })
  return NO_CONTENT
}

/** As in RabbitMQ, the status is 201 also for a binding that exists. */
export async function addBinding(request: Request, vhost: string, ends: Required<Ends>): Promise<Answer> {
  const channel = openChannel(request, vhost)
  const { routing_key: key, arguments: given } = readBody(BINDING, request.body)
  const [source, { to, destination }] = [exchangeNamed(ends.source), ends]
  checkName(destination)
  const fields = { routingKey: key ?? '', arguments: given, table: fieldOf(given).bytes }
  await methods.bind(
    channel,
    to === 'queue'
      ? { ...fields, exchange: source, queue: destination }
      : { ...fields, source, destination: exchangeNamed(destination) },
  )
  const id = propertiesKeyOf({ key: fields.routingKey, ...readBindingArguments(given, fields.table) })
  return { ...afterPut(true), headers: { location: [destination, id].map(encodeURIComponent).join('/') } }
}

export async function deleteBinding(
  request: Request,
  vhost: string,
  ends: Required<Ends>,
  id: string,
): Promise<Answer> {
  const binding = findBinding(request, vhost, ends, id)
  await methods.removeBinding(openChannel(request, vhost), binding)
  return NO_CONTENT
}

const isSet = ({ query }: Request, name: string): boolean => query.get(name) === 'true'
