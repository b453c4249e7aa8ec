/** The lists of consumers, exchanges and bindings, with RabbitMQ's names for their fields. */

import { unescape as unescapeQuery } from 'node:querystring'
import type { AmqpClient, AmqpConsumer } from '../../../protocol/console/amqp.ts'
import type { BindingEnds } from '../../../protocol/forwarding.ts'
import { paced } from '../inspection/pace.ts'
import { consumerRows } from '../inspection/rows.ts'
import type { Queue } from '../queues/queue.ts'
import { type Binding, type ExchangeSettings, hashOf, propertiesKeyOf } from '../routing/exchange.ts'
import { BUILT_IN } from '../routing/exchanges.ts'
import { comparableExchange } from '../routing/settings.ts'
import { forEachInSlices } from '../slices.ts'
import type { Vhost } from '../vhost.ts'
import { notFound } from './errors.ts'
import { type Body, type Fields, showList, showOne } from './query.ts'
import type { Request } from './request.ts'
import type { Viewer } from './viewer.ts'

export const asTheyAre = <Row>(...names: (keyof Row & string)[]): Fields<Row> =>
  Object.fromEntries(names.map((name) => [name, (row: Row) => row[name]]))

export const hostOf = ({ address }: AmqpClient): string => address.replace(/^\[|\]?:\d+$/g, '')
export const portOf = ({ address }: AmqpClient): number => Number(address.split(':').at(-1))

const CONSUMER: Fields<AmqpConsumer> = {
  consumer_tag: ({ tag }) => tag,
  queue: ({ queue, vhost }) => ({ name: queue, vhost }),
  ack_required: (row) => !row.no_ack,
  prefetch_count: ({ prefetch }) => prefetch,
  channel_details: ({ connection, channel }) => ({
    connection_name: connection.id,
    number: channel,
    user: connection.user,
    peer_host: hostOf(connection),
    peer_port: portOf(connection),
  }),
}

export type ExchangeRow = { vhost: string; name: string; settings: ExchangeSettings }

export const EXCHANGE: Fields<ExchangeRow> = {
  ...asTheyAre<ExchangeRow>('name', 'vhost'),
  type: ({ settings }) => comparableExchange(settings).type,
  durable: ({ settings }) => settings.durable,
  auto_delete: ({ settings }) => settings.auto_delete,
  internal: ({ settings }) => settings.internal,
  arguments: ({ settings: { alternate, delayed, type, ignored } }) => ({
    ...ignored,
    ...(alternate !== null && { 'alternate-exchange': alternate }),
    ...(delayed && { 'x-delayed-type': type }),
  }),
}

export type BindingRow = Binding & { vhost: string }

/** The fields that definitions have too. */
export const DEFINED_BINDING: Fields<BindingRow> = {
  ...asTheyAre<BindingRow>('source', 'vhost', 'destination'),
  destination_type: ({ to }) => to,
  routing_key: ({ key }) => key,
  arguments: (row) => JSON.parse(row.arguments),
}

const BINDING: Fields<BindingRow> = { ...DEFINED_BINDING, properties_key: (row) => propertiesKeyOf(row) }

export const list = <Row>(
  { query, hold }: Request,
  fields: Fields<Row>,
  read: () => Iterable<Row>,
  isShown: (row: Row) => boolean = () => true,
): Promise<Body> =>
  paced(async () => {
    const rows: Row[] = []
    await forEachInSlices(read(), (row) => isShown(row) && rows.push(row))
    hold(rows.length)
    return showList(rows, fields, query)
  })

export function listConsumers(request: Request, name?: string): Promise<Body> {
  const { viewer, clients } = request
  // As in RabbitMQ, a monitor sees the consumers of all virtual hosts.
  const vhosts = new Set(viewer.listedVhostsNamed(name).map((vhost) => vhost.name))
  const isShown = ({ kind, vhost, queue, connection }: AmqpConsumer): boolean =>
    kind === 'consumer' && vhosts.has(vhost) && viewer.sees({ name: queue }) && viewer.seesUser(connection.user)
  return list(request, CONSUMER, () => consumerRows(clients), isShown)
}

const exchangesOf = (viewer: Viewer, vhost: Vhost): ExchangeRow[] =>
  [
    { name: '', settings: { type: 'direct', ...BUILT_IN } },
    ...[...vhost.exchanges.all].filter((exchange) => !vhost.isEvents(exchange.name) && viewer.sees(exchange)),
  ].map(({ name, settings }) => ({ vhost: vhost.name, name, settings }))

export function listExchanges(request: Request, name?: string): Promise<Body> {
  const { viewer } = request
  return list(request, EXCHANGE, () => viewer.vhostsNamed(name).flatMap((vhost) => exchangesOf(viewer, vhost)))
}

/** A path cannot have the default exchange's empty name. */
export const exchangeNamed = (inPath: string): string => (inPath === 'amq.default' ? '' : inPath)

export const showExchange = ({ viewer, query }: Request, vhost: string, name: string): Promise<Body> =>
  paced(() => {
    const row = exchangesOf(viewer, viewer.vhost(vhost)).find((one) => one.name === exchangeNamed(name))
    if (row === undefined) throw notFound()
    return showOne(row, EXCHANGE, query)
  })

export type Ends = Partial<BindingEnds>

const hasEnds = (row: Binding, { source, to, destination }: Ends): boolean =>
  (source === undefined || row.source === exchangeNamed(source)) &&
  (to === undefined || (row.to === to && row.destination === destination))

/** As in RabbitMQ, each queue is bound to the default exchange. */
const byDefault = ({ vhost, name: key }: Queue): BindingRow => ({
  vhost,
  source: '',
  key,
  to: 'queue',
  destination: key,
  arguments: '{}',
})

const isShown = (viewer: Viewer, { source, destination }: Binding): boolean =>
  (source === '' || viewer.sees({ name: source })) && viewer.sees({ name: destination })

/** Those of the default exchange are not among them. */
export function* bindingsOf(vhosts: readonly Vhost[]): Iterable<BindingRow> {
  for (const { name: vhost, exchanges } of vhosts)
    for (const { bindings } of exchanges.all) for (const binding of bindings.values()) yield { vhost, ...binding }
}

export function listBindings(request: Request, name?: string, ends: Ends = {}): Promise<Body> {
  const { viewer } = request
  const vhosts = viewer.vhostsNamed(name)
  function* read(): Iterable<BindingRow> {
    for (const queue of viewer.queuesOf(vhosts)) yield byDefault(queue)
    yield* bindingsOf(vhosts)
  }
  return list(request, BINDING, read, (row) => hasEnds(row, ends) && isShown(viewer, row))
}

/** @param id its `properties_key`, in which clients also leave the routing key unescaped  @throws {HttpError} */
export function findBinding({ viewer }: Request, vhost: string, ends: Required<Ends>, id: string): Binding {
  const { exchanges, queues } = viewer.vhost(vhost)
  const [escaped = '', hash = ''] = id.split('~')
  const key = unescapeQuery(escaped.replaceAll('+', ' '))
  const queue = exchangeNamed(ends.source) === '' ? queues.get(ends.destination) : undefined
  for (const binding of queue ? [byDefault(queue)] : (exchanges.get(ends.source)?.bindings.values() ?? []))
    if (binding.key === key && hasEnds(binding, ends) && hashOf(binding) === hash && isShown(viewer, binding))
      return binding
  throw notFound()
}

export const showBinding = (request: Request, vhost: string, ends: Required<Ends>, id: string): Body =>
  showOne({ vhost, ...findBinding(request, vhost, ends, id) }, BINDING, request.query)
