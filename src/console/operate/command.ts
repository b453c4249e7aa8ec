/**
 * `POST /command`: the console uses the cluster's key for a command that has an administrator's login (A16 of
 * server/accounts). The other side is cli/cluster/console.ts.
 */
import type { FastifyInstance } from 'fastify'
import { z } from 'zod'
import { addressOf, commandUsers } from '../../http/gateway/access/caller.ts'
import { HttpError } from '../../http/gateway/http-error.ts'
import { readQuery } from '../../http/gateway/query.ts'
import { DERIVED, type Derived } from '../../platform/keys/derived.ts'
import { EXCHANGE_KEYS } from '../../platform/keys/exchange.ts'
import { askRefStatus } from '../../platform/net/ask.ts'
import { acceptChoices, closeAmqp, readAmqp } from '../../platform/net/ask-listener.ts'
import { getJson } from '../../platform/net/http.ts'
import { ownCluster } from '../../platform/net/own-cluster.ts'
import { askRoster, askWhereabouts } from '../../platform/net/roster.ts'
import { exchange } from '../../platform/net/zmtp/exchange.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import { areDifferentClusters, isFounded } from '../../protocol/belonging.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { decode, encode } from '../../protocol/msgpack/codec.ts'
import { mayAnswer, type Processes } from '../watch/processes.ts'
import type { KeptRoster } from '../watch/roster.ts'
import { at } from '../watch/servers.ts'
import { withListeners } from './amqp.ts'

const LIMIT_MS = 1500
const MAX_LIMIT_MS = 30_000
const CALL = z.looseObject({ call: z.string(), cluster: z.string() })
const ASK = z.object({
  port: z.enum(['ref', 'peers', 'clients']),
  url: z.string(),
  request: z.base64(),
  limitMs: z.number().min(1).max(MAX_LIMIT_MS),
})
const DERIVE = z.object({ name: z.enum(Object.keys(DERIVED) as Derived[]), of: z.string().max(1000) })
const REPORT = z.object({ query: z.record(z.string(), z.string()) })
const CLOSE = z.object({ id: z.string().max(100) })
const ACCEPT = z.object({ vhost: z.string().optional(), queue: z.string().optional() })

/** No other service is relayed, so nobody speaks for a server in this way. */
const SERVICES: Readonly<Record<z.output<typeof ASK>['port'], readonly string[]>> = {
  ref: ['status', 'forget'],
  peers: [
    'status',
    'storage',
    'backup',
    'checksums',
    'damage',
    'erase',
    'erasure',
    'file',
    'inventory',
    'keep',
    'time',
  ],
  clients: [EXCHANGE_KEYS],
}
/** These calls and services show no message and change no data. */
const READ_ONLY = ['roster', 'processes', 'listeners', 'amqp', 'status', 'storage']
/** What the tag `administrator` allows without any permission. */
const FOR_TAG = [...READ_ONLY, 'amqp close', 'amqp accept']

type Parts = { processes: Processes; roster: KeptRoster }

export function addCommandRoute(http: FastifyInstance, { processes, roster }: Parts, context: RoleContext): void {
  const { config, clusterKey, audit } = context
  const urlsOf = async (role: string): Promise<string[]> =>
    (await processes.list()).flatMap((one) => (one.role === role && mayAnswer(one.state) ? one.url : []))

  const readRoster = async (): Promise<object> => {
    const { refUrl } = config
    const fromRef = await askRefStatus({ ...at(refUrl, LIMIT_MS), port: 'ref' }).catch(() => null)
    const ref =
      fromRef ?? (await askRoster(await askWhereabouts(await urlsOf('server'), LIMIT_MS, processes.token), at))
    if (ref === null) throw new HttpError(503, 'neither ref nor a server answers the console')
    return { ref, refUrl, isRefAway: fromRef === null }
  }

  /** The caller chooses only among the servers. A request for ref or the brokers goes to the console's own. */
  const relay = async ({ port, url, limitMs }: z.output<typeof ASK>, request: Uint8Array): Promise<Buffer | null> => {
    const isServer = ({ servers }: KeptRoster['last']): boolean => servers.some(({ peer }) => peer === url)
    if (port === 'peers' && !isServer(roster.last) && !isServer(await roster.refresh()))
      throw new HttpError(404, `the cluster has no server at ${quote(url)}`)
    if (port !== 'clients') return at(url).kept!({ url: port === 'ref' ? config.refUrl : url, port }, request, limitMs)
    const to = { port, credentials: clusterKey.clientCredentials, identity: EXCHANGE_KEYS }
    const own = config.brokerUrls.find((one) => new URL(one).hostname === config.advertiseHost) ?? config.brokerUrls[0]!
    return exchange({ ...to, url: own }, request, limitMs)
  }

  http.post('/command', async (request) => {
    const user = commandUsers.get(request)
    if (user === undefined)
      throw new HttpError(401, 'with ACCESS=open, the console takes no login of a defined user', 'wrong_password')
    const body = readQuery(CALL, request.body)
    const requireRight = (what: string): void => {
      if (!user.isUnlimited && !(user.isAdministrator && FOR_TAG.includes(what))) {
        const lacks = user.isAdministrator ? 'all permissions in every virtual host' : 'the tag administrator'
        audit('right_refused', 'refused a command', { user: user.name, what })
        throw new HttpError(403, `user ${quote(user.name)} needs ${lacks} for this`, 'no_right')
      }
      if (areDifferentClusters(body.cluster, ownCluster()))
        throw new HttpError(421, 'the console belongs to another cluster than the broker')
      if (!READ_ONLY.includes(what) && !isFounded(body.cluster) && isFounded(ownCluster()))
        throw new HttpError(421, 'no broker has confirmed that this console belongs to its cluster')
    }
    if (body.call === 'ask') {
      const asked = readQuery(ASK, body)
      const { service, data } = readRequest(asked)
      requireRight(service)
      return { reply: (await relay(asked, encode({ service, builtin: true, data })))?.toString('base64') ?? null }
    }
    requireRight(body.call)
    switch (body.call) {
      case 'roster':
        return readRoster()
      case 'processes':
        return (await processes.list()).map(({ url: _, ...process }) => process)
      case 'listeners':
        return Promise.all(
          (await urlsOf('listener')).map((url) => getJson(`${url}/healthz`, LIMIT_MS).catch(() => null)),
        )
      case 'derive': {
        const { name, of } = readQuery(DERIVE, body)
        return { value: DERIVED[name](clusterKey, of) }
      }
      case 'amqp':
        return withListeners(processes, (urls) => readAmqp(urls, readQuery(REPORT, body).query, processes.token))
      case 'amqp close': {
        const by = `${user.name} at ${addressOf(request)}`
        return withListeners(processes, (urls) => closeAmqp(urls, clusterKey, readQuery(CLOSE, body).id, by))
      }
      case 'amqp accept':
        return withListeners(processes, (urls) => acceptChoices(urls, clusterKey, readQuery(ACCEPT, body)))
      default:
        throw new HttpError(400, `there is no call ${quote(body.call)}; use the commands of this release`)
    }
  })
}

function readRequest({ port, request }: z.output<typeof ASK>): { service: string; data: Data } {
  try {
    const { service, data = {} } = decode(Buffer.from(request, 'base64')) as Data
    if (typeof service === 'string' && SERVICES[port].includes(service) && isMap(data)) return { service, data }
  } catch {
    // It is no request at all.
  }
  throw new HttpError(400, `request must be one of ${SERVICES[port].join(', ')}, as MessagePack in Base64`)
}
