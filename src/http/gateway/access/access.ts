/**
 * Decides who may use the gateway. With ACCESS=keys the gateway holds a key on behalf of its callers. So it serves only
 * users with a password, and lets nobody set a first password: that takes a key. A key's own token has the
 * rights of that key (key-tokens.ts). With ACCESS=passwords it also serves anonymous clients, who like defined users
 * have only some routes (visitor.ts). Under every ACCESS, a request from a management port has the rights of its pass.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { CallError, type Client, type Data } from '../../../client/client.ts'
import { checksLogins, hasKeyOfCookie } from '../../../platform/config/access.ts'
import type { Pass } from '../../../platform/keys/pass.ts'
import { isSameSecret, monitoringToken, sessionOf } from '../../../platform/keys/tokens.ts'
import { isLoopback } from '../../../platform/process/open-ports.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import { quote } from '../../../protocol/errors.ts'
import type { Application } from '../../../protocol/service.ts'
import { isPasswordLogin } from '../../rpc/calls.ts'
import type { PartOptions } from '../../rpc/large/replies.ts'
import { createLogouts } from '../../rpc/logouts.ts'
import { HttpError } from '../http-error.ts'
import { isFromThisMachine, keyTokenOf, passes, tokenOf } from './caller.ts'
import { createIdentify, type Identify, RECHECK_MS } from './identify.ts'
import type { KeyTokens } from './key-tokens.ts'
import { addSessionRoutes, type Credentials, throwAsHttp } from './session.ts'
import { createThrottle, TOO_FAST } from './throttle.ts'
import { type DefinedUser, type DefinedUsers, mayVisit, visitors } from './visitor.ts'

const FILE_ROUTES = ['/', '/page/*']
/** Every other route needs a token, also one that is added later. */
const OPEN_ROUTES = [...FILE_ROUTES, '/healthz', '/openrpc.json', '/session']
const MONITORING_ROUTES = ['/metrics', '/summary', '/audit', '/logs', '/amqp']
const NO_TOKEN =
  'this cluster has ACCESS=keys: send a valid token as "Authorization: Bearer"; POST /session returns one, and so does keys add --http'
const NO_MONITORING_TOKEN =
  'this cluster has ACCESS=keys: send the token that compasso monitoring-token prints as "Authorization: Bearer", or one from POST /session'
const NO_LOGIN =
  'this cluster has ACCESS=passwords: send a token from POST /session, or for monitoring that of compasso monitoring-token, as "Authorization: Bearer"'
const ONLY_HERE =
  "the cluster's key is its Erlang cookie, so this port serves only its own host; open the console on the management port, or found the cluster with a CLUSTER_SECRET"
const RATE_LIMITED = new CallError('unavailable', TOO_FAST, true, 'rate_limited')

/** Each is undefined unless the cluster has such callers. `anonymousClient` makes the calls of anonymous clients. */
type Callers = {
  keyTokens: KeyTokens | undefined
  anonymousClient: Client | undefined
  users: DefinedUsers | undefined
}

export type Access = {
  /** Adds the checks to all routes, and the routes of `/session`. */
  addTo(http: FastifyInstance): void
  /** The client that makes the calls of one request. */
  clientFor(request: FastifyRequest): Pick<Client, 'call'>
}

/** The routes give back their resources on `close`, which they would have missed. */
function requireOpen({ socket }: FastifyRequest): void {
  if (socket.destroyed) throw new HttpError(400, 'the connection is closed')
}

/** The cluster's key makes passes and tokens. In RabbitMQ, the cookie opens no port that is meant for clients. */
async function requireThisHost(request: FastifyRequest): Promise<void> {
  const { remoteAddress = '', localAddress } = request.socket
  const isHere = isLoopback(remoteAddress) || remoteAddress === localAddress
  if (!isHere && request.routeOptions.url !== '/healthz') throw new HttpError(403, ONLY_HERE)
}

export function createAccess(
  { config, clusterKey, audit }: Pick<RoleContext, 'config' | 'clusterKey' | 'audit'>,
  { services }: Pick<Application<never>, 'services'>,
  client: Client,
  { keyTokens, anonymousClient, users: allDefined }: Callers,
): Access {
  // On its own port, an open console knows only accounts.
  const users = checksLogins(config) ? allDefined : undefined
  const isClosed = config.access === 'keys'
  const monitoring = monitoringToken(clusterKey)
  const logouts = createLogouts(client)
  const identifyAccount = createIdentify(client, !checksLogins(config), logouts)
  const findDefined = async (token: string | undefined): Promise<DefinedUser | undefined> => {
    const user = await users?.ofToken(token)
    return user === undefined || (await logouts.hasEnded(sessionOf(token!))) ? undefined : user
  }
  const identify: Identify = async (token) => (await findDefined(token))?.name ?? identifyAccount(token)
  // By default, nginx adds no header, but speaks HTTP/1.0.
  const isRequired = (request: FastifyRequest): boolean =>
    isClosed ||
    passes.has(request) ||
    (anonymousClient !== undefined && (!isFromThisMachine(request) || request.raw.httpVersion === '1.0'))
  const throttle = createThrottle(config.httpRate, audit)
  const keyClients = new WeakMap<FastifyRequest, Client>()

  const admitDefined = async (request: FastifyRequest, route: string, user: DefinedUser): Promise<void> => {
    if (user.isUnlimited) return
    const refusal = new HttpError(
      403,
      `the permissions of user ${quote(user.name)} do not cover this request to ${route}`,
      'no_right',
    )
    const hidesNativeQueues = anonymousClient === undefined
    if (!mayVisit(user, route, hidesNativeQueues)) throw refusal
    visitors.set(request, user)
    if (route !== '/events' || (await user.mayRead((request.query as Data).channel).catch(throwAsHttp))) return
    if (anonymousClient === undefined) throw refusal
    visitors.set(request, { ...user, subscriber: anonymousClient })
  }

  const admitAnonymous = (request: FastifyRequest, route: string): void => {
    const visitor = anonymousClient && { client: anonymousClient, subscriber: anonymousClient, isAdministrator: false }
    if (visitor !== undefined && mayVisit(visitor, route, false)) return void visitors.set(request, visitor)
    if (tokenOf(request) !== undefined) audit('token_refused', 'refused a token over HTTP', { address: request.ip })
    throw new HttpError(401, !isClosed ? NO_LOGIN : MONITORING_ROUTES.includes(route) ? NO_MONITORING_TOKEN : NO_TOKEN)
  }

  const admitPass = async (request: FastifyRequest, { user }: Pass): Promise<void> => {
    const route = request.routeOptions.url
    if (route === undefined || FILE_ROUTES.includes(route)) return
    if (user === null || route === '/session') throw new HttpError(401, 'log in with POST /session')
    if (user.isUnlimited) return
    const defined = await allDefined?.named(user.name)
    if (defined === undefined)
      throw new HttpError(
        403,
        `the console lacks the user ${quote(user.name)}; give it the listener's AMQP_DEFINITIONS`,
      )
    await admitDefined(request, route, { ...defined, isUnlimited: false })
    requireOpen(request)
  }

  const requireToken = async (request: FastifyRequest, { raw: response }: FastifyReply): Promise<void> => {
    const route = request.routeOptions.url
    const token = tokenOf(request)
    if (route === undefined || OPEN_ROUTES.includes(route)) return
    if (MONITORING_ROUTES.includes(route) && isSameSecret(token ?? '', monitoring)) return
    const defined = await findDefined(token)
    if (defined === undefined && !isRequired(request)) return
    const keyToken = keyTokens && keyTokenOf(request)
    const isUser = defined !== undefined || (await identifyAccount(token)) !== null
    if (keyToken !== undefined) keyClients.set(request, await keyTokens!.admit(keyToken, request, response))
    else if (defined !== undefined) await admitDefined(request, route, defined)
    else if (!isUser) admitAnonymous(request, route)
    requireOpen(request)
    if (!isUser) return
    // A stream ends with its token. Other responses do not: the call may itself have changed the password.
    const timer = setInterval(async () => {
      const isStream = response.headersSent && !response.writableEnded
      if (request.socket.destroyed) clearInterval(timer)
      else if (isStream && (await identify(token).catch(() => null)) === null) response.destroy()
    }, RECHECK_MS).unref()
    response.once('close', () => clearInterval(timer))
  }

  const clientFor: Access['clientFor'] = (request) => {
    const token = tokenOf(request)
    const caller = visitors.get(request)?.client ?? client
    const call = (service: string, data: Data, options?: PartOptions): Promise<Data> => {
      const isLogin = isPasswordLogin(service, data)
      if (!options?.isPart && !throttle.take(request, isLogin ? 'logins' : 'calls')) return Promise.reject(RATE_LIMITED)
      if (keyClients.has(request)) return keyClients.get(request)!.call(service, data, options)
      // The servers mark an account that an anonymous client makes. One that this client made would have all rights.
      if (isLogin && caller === client && isRequired(request))
        return client.call(service, { ...data, claim: false }, options)
      // Other services may be answered by foreign workers, which must not get the token.
      const sendsToken = token !== undefined && 'actor' in (services.get(service) ?? {})
      return caller.call(service, sendsToken ? { token, ...data } : data, options)
    }
    return { call: call as Client['call'] }
  }

  const logIn = async (
    request: FastifyRequest,
    credentials: Credentials,
  ): Promise<{ token?: string; expires?: number }> => {
    const { user, password } = credentials
    const wrong = new CallError('unauthorised', `wrong password for ${quote(user)}`, false, 'wrong_password')
    const isDefined = (await users?.has(user)) === true
    if (isDefined && !throttle.take(request, 'logins')) throw RATE_LIMITED
    const session = await users?.logIn(user, password)
    if (session != null) return session
    // An account may have the name of a defined user, whose password need not be a valid one for an account.
    const reply = await clientFor(request)
      .call('login', credentials)
      .catch((error: CallError) => Promise.reject(isDefined && !error.retriable ? wrong : error))
    if (!isRequired(request)) return reply
    if (reply.token === undefined) throw wrong
    if (reply.outsider !== true) return reply
    const why = `${quote(user)} was made without a login; an operator can admit it with compasso password --operator`
    throw new CallError('unauthorised', why, false, 'no_right')
  }

  return {
    clientFor,
    addTo(http) {
      if (checksLogins(config) && hasKeyOfCookie()) http.addHook('onRequest', requireThisHost)
      http.addHook('onRequest', async (request, reply) => throttle.admit(request, reply))
      http.addHook('onRequest', async (request, reply) => {
        const pass = passes.get(request)
        if (pass !== undefined) await admitPass(request, pass)
        else if (checksLogins(config)) await requireToken(request, reply)
      })
      addSessionRoutes(http, { isRequired, identify, logIn, logouts })
    },
  }
}
