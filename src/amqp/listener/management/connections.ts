/** The routes that show and close connections, and show their channels. */
import type { AmqpConnection } from '../../../protocol/console/amqp.ts'
import type { Connection } from '../connection.ts'
import { closeForOperator } from '../inspection/closing.ts'
import { connectionRows } from '../inspection/rows.ts'
import { notAuthorised, notFound } from './errors.ts'
import { asTheyAre, hostOf, list, portOf } from './objects.ts'
import { type Body, type Fields, showOne } from './query.ts'
import { type Answer, NO_CONTENT, type Request } from './request.ts'

const CONNECTION: Fields<AmqpConnection> = {
  name: ({ id }) => id,
  ...asTheyAre<AmqpConnection>('vhost', 'user', 'state', 'channels'),
  peer_host: hostOf,
  peer_port: portOf,
  client_properties: ({ name, product }) => ({ connection_name: name || undefined, product: product || undefined }),
}

type ChannelRow = { name: string; connection: AmqpConnection; number: number; consumers: number; unacked: number }

const CHANNEL: Fields<ChannelRow> = {
  ...asTheyAre<ChannelRow>('name', 'number'),
  vhost: ({ connection }) => connection.vhost,
  user: ({ connection }) => connection.user,
  consumer_count: ({ consumers }) => consumers,
  messages_unacknowledged: ({ unacked }) => unacked,
  connection_details: ({ connection }) => ({
    name: connection.id,
    peer_host: hostOf(connection),
    peer_port: portOf(connection),
  }),
}

/** Each that is given must match. */
export type Choice = { id?: string; user?: string; vhost?: string }

/** Those that the viewer sees. @throws {HttpError} if the id or the virtual host is unknown */
function choose({ viewer, clients }: Request, { id, user, vhost }: Choice): Connection[] {
  if (vhost !== undefined) viewer.listedVhostsNamed(vhost)
  const chosen = [...clients.connections].filter(
    (one) =>
      one.isOpen &&
      viewer.seesUser(one.login.user) &&
      (id ?? one.id) === one.id &&
      (user ?? one.login.user) === one.login.user &&
      (vhost ?? one.vhost.name) === one.vhost.name,
  )
  if (id !== undefined && chosen.length === 0) throw notFound()
  return chosen
}

const rowsOf = ({ clients: { origins } }: Request, connections: readonly Connection[]): Iterable<AmqpConnection> =>
  connectionRows({ origins, connections: new Set(connections) })

function* channelRows(request: Request, choice: Choice): Iterable<ChannelRow> {
  for (const one of choose(request, choice))
    for (const connection of rowsOf(request, [one]))
      for (const [number, channel] of one.channels) {
        const consumers = [...channel.holdings()].filter(({ kind }) => kind === 'consumer').length
        yield { name: `${connection.id} (${number})`, connection, number, consumers, unacked: channel.unackedCount }
      }
}

export const listConnections = (request: Request, choice: Choice = {}): Promise<Body> =>
  list(request, CONNECTION, () => rowsOf(request, choose(request, choice)))

export function showConnection(request: Request, id: string): Body {
  const [row] = rowsOf(request, choose(request, { id }))
  return showOne(row!, CONNECTION, request.query)
}

export const listChannels = (request: Request, choice: Choice = {}): Promise<Body> =>
  list(request, CHANNEL, () => channelRows(request, choice))

export function showChannel(request: Request, name: string): Body {
  const row = [...channelRows(request, { id: name.split(' ')[0]! })].find((one) => one.name === name)
  if (row === undefined) throw notFound()
  return showOne(row, CHANNEL, request.query)
}

/** As in RabbitMQ, an administrator closes any connection, and others only their own. */
export function closeConnections(request: Request, choice: Choice): Answer {
  const { viewer, clients, common, reason = 'Closed via management plugin' } = request
  const { user, owner } = viewer.login
  const chosen = choose(request, choice)
  // A key may have the name of a user.
  const isOwn =
    (choice.user ?? user) === user && chosen.every(({ login }) => login.user === user && login.owner === owner)
  if (!viewer.isAdministrator && !isOwn) throw notAuthorised('User not authorised to access object')
  for (const connection of chosen)
    closeForOperator(clients, connection, { by: user, reason, audit: common.options.audit })
  return NO_CONTENT
}
