/**
 * Decides who may use the gateway. While the cluster is open, a caller without a login is its guest. In a closed
 * cluster, the gateway holds a key on behalf of its callers. So it serves only users with a password, and lets nobody
 * set a first password: that takes a key. A key's own token has the rights of that key (key-tokens.ts). A defined user
 * has its permissions, and only some routes (visitor.ts). A request from a management port has the rights of its pass.
 */

import type { ServerResponse } from 'node:http'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { CallError, type Client, type Data } from '../../../client/client.ts'
import { hasKeyOfCookie } from '../../../platform/config/access.ts'
import type { Pass } from '../../../platform/keys/pass.ts'
import { isSameSecret, monitoringToken, sessionOf } from '../../../platform/keys/tokens.ts'
import { readBasic } from '../../../platform/net/basic.ts'
import { isLoopback } from '../../../platform/process/open-ports.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import { quote } from '../../../protocol/errors.ts'
import { LOGIN_STEP } from '../../../protocol/rights.ts'
import type { Application } from '../../../protocol/service.ts'
import { isPasswordLogin } from '../../rpc/calls.ts'
import type { PartOptions } from '../../rpc/large/replies.ts'
import { createLogouts } from '../../rpc/logouts.ts'
import { addCheck } from '../checks.ts'
import { HttpError } from '../http-error.ts'
import { basicTokens, commandUsers, confirmations, keyTokenOf, passes, tokenOf } from './caller.ts'
import { createIdentify, type Identify } from './identify.ts'
import { type KeyTokens, requireReading } from './key-tokens.ts'
import { addSessionRoutes, type Credentials, throwAsHttp } from './session.ts'
import { createThrottle, TOO_FAST } from './throttle.ts'
import { type DefinedUser, type DefinedUsers, mayVisit, type Visitor, visitors } from './visitor.ts'

const FILE_ROUTES = ['/', '/page/*']
/** Every other route needs a token, also one that is added later. */
const OPEN_ROUTES = [...FILE_ROUTES, '/healthz', '/openrpc.json', '/session']
/** No token or pass opens these, so a key that was made from the Erlang cookie gives nothing here. */
const WITHOUT_TOKENS = ['/healthz', '/command']
const MONITORING_ROUTES = ['/metrics', '/summary', '/audit', '/logs', '/amqp']
const NO_TOKEN =
  'this cluster has ACCESS=keys: send a valid token as "Authorization: Bearer"; POST /session returns one, and so does keys add --http'
const NO_MONITORING_TOKEN =
  'this cluster has ACCESS=keys: send the token that compasso monitoring-token prints as "Authorization: Bearer", or one from POST /session'
const NO_LOGIN = `this cluster has users: send a name and a password by Basic authentication, or as "Authorization: Bearer" a token from POST /session, keys add --http or monitoring-token; ${LOGIN_STEP}`
const WRONG_BASIC = 'wrong name or password; Basic authentication takes only defined users'
const NO_PASSWORD = `send an administrator's name and password by Basic authentication; ${LOGIN_STEP}`
/** How often an open response is checked against its login. */
const RECHECK_MS = 1000
const ONLY_HERE =
  "the cluster's key is its Erlang cookie, so this port serves only its own host; open the console on the management port, or found the cluster with a CLUSTER_SECRET"
const RATE_LIMITED = new CallError('unavailable', TOO_FAST, true, 'rate_limited')

type Callers = {
  /** Undefined with ACCESS=open. */
  keyTokens: KeyTokens | undefined
  /** Gives the client that makes the calls of guests. */
  guest(): Client
  users: DefinedUsers | undefined
  /** Until then, the console may not know that the cluster is closed. */
  heard: Promise<void>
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
  if (!isHere && !WITHOUT_TOKENS.includes(request.routeOptions.url!)) throw new HttpError(403, ONLY_HERE)
}

export function createAccess(
  { config, clusterKey, audit, door }: Pick<RoleContext, 'config' | 'clusterKey' | 'audit' | 'door'>,
  { services }: Pick<Application<never>, 'services'>,
  client: Client,
  { keyTokens, guest, users: allDefined, heard }: Callers,
): Access {
  // With ACCESS=open, the console knows only accounts on its own port.
  const users = config.access === 'open' ? undefined : allDefined
  const monitoring = monitoringToken(clusterKey)
  const logouts = createLogouts(client)
  const identifyAccount = createIdentify(client, door, logouts)
  const findDefined = async (token: string | undefined): Promise<DefinedUser | undefined> => {
    const user = await users?.ofToken(token)
    return user === undefined || (await logouts.hasEnded(sessionOf(token!))) ? undefined : user
  }
  const identify: Identify = async (token) => (await findDefined(token))?.name ?? identifyAccount(token)
  const isRequired = (request: FastifyRequest): boolean => door.isClosed || passes.has(request)
  const guests = new WeakSet<FastifyRequest>()
  const throttle = createThrottle(config.httpRate, audit)
  const keyClients = new WeakMap<FastifyRequest, Client>()

  const admitDefined = async (request: FastifyRequest, response: ServerResponse, user: DefinedUser): Promise<void> => {
    if (user.isUnlimited) return
    const route = request.routeOptions.url!
    const { channel, user: reader } = request.query as Data
    if (!mayVisit(user, route) || (route === '/events' && reader !== undefined)) {
      const why = `the permissions of user ${quote(user.name)} do not cover this request to ${route}`
      throw new HttpError(403, why, 'no_right')
    }
    let client: Client | undefined
    const visitor: Visitor = {
      ...user,
      get client() {
        client ??= user.clientFor(response)
        return client
      },
    }
    visitors.set(request, visitor)
    if (route === '/events' && typeof channel === 'string') await requireReading(visitor.client, channel)
  }

  /**
   * Ends a response with its login. The servers check each call of a visitor, but the console lends more than those.
   * @param was undefined for an account
   * @param isValid checks the token
   */
  const follow = (
    request: FastifyRequest,
    response: ServerResponse,
    { session, was }: { session: string | undefined; was: DefinedUser | undefined },
    isValid: () => Promise<boolean> = async () => true,
  ): void => {
    const closed = new AbortController()
    const keepsRights = async ({ name, isUnlimited, isAdministrator }: DefinedUser): Promise<boolean> => {
      const now = await allDefined!.named(name)
      return now !== undefined && now.isUnlimited >= isUnlimited && now.isAdministrator >= isAdministrator
    }
    const closeUnless = async (check: () => Promise<boolean>): Promise<boolean> => {
      const holds = await check().catch(() => false)
      if (!holds && !response.writableEnded) response.destroy()
      return holds
    }
    // Only a stream ends with its token, because a call may itself have changed the password.
    const holds = async (): Promise<boolean> =>
      (was === undefined || (await keepsRights(was))) && (!response.headersSent || (await isValid()))
    const holdsStill = async (): Promise<boolean> =>
      (session === undefined || !(await logouts.hasEnded(session))) && holds()
    const holdsSurely = async (): Promise<boolean> => {
      const [hasEnded] = await Promise.all([
        session !== undefined && logouts.hasSurelyEnded(session, closed.signal),
        was && allDefined!.catchUp(closed.signal),
      ])
      return !hasEnded && holds()
    }
    const timer = setInterval(() => {
      if (request.socket.destroyed) clearInterval(timer)
      else void closeUnless(holdsStill)
    }, RECHECK_MS).unref()
    response.once('close', () => {
      clearInterval(timer)
      closed.abort()
    })
    if (session !== undefined) logouts.closeAtLogout(session, response)
    confirmations.set(request, () => closeUnless(holdsSurely))
  }

  const admitPass = async (request: FastifyRequest, response: ServerResponse, { user }: Pass): Promise<void> => {
    const route = request.routeOptions.url
    if (route === undefined || FILE_ROUTES.includes(route)) return
    if (user === null || route === '/session') throw new HttpError(401, 'log in with POST /session')
    const { session } = user
    if (user.isUnlimited) {
      // An account may have the name of a defined user, and the listener has minded any doubt.
      const named = await allDefined?.named(user.name).catch(() => undefined)
      requireOpen(request)
      return follow(request, response, { session, was: named?.isUnlimited ? named : undefined })
    }
    const defined = await allDefined?.named(user.name)
    if (defined === undefined)
      throw new HttpError(
        403,
        `the console lacks the user ${quote(user.name)}; give it the listener's AMQP_DEFINITIONS`,
      )
    await admitDefined(request, response, { ...defined, isUnlimited: false })
    requireOpen(request)
    follow(request, response, { session, was: { ...defined, isUnlimited: false } })
  }

  /** A reverse proxy in front of an open cluster may have passwords of its own, so only a defined user's name counts. */
  const takeBasic = async (request: FastifyRequest): Promise<void> => {
    const given = readBasic(request.headers.authorization)
    if (given === null || !(await users?.has(given.user))) return
    if (!throttle.hasRoom(request, 'logins')) throwAsHttp(RATE_LIMITED)
    const session = await users!.logIn(given.user, given.password).catch(throwAsHttp)
    if (session !== null) return void basicTokens.set(request, session.token)
    throttle.take(request, 'logins')
    audit('login_failed', 'refused a login over HTTP', { address: request.ip })
    throw new HttpError(401, WRONG_BASIC, 'wrong_password')
  }

  /** Only a password counts here. The route checks the user's rights. */
  const admitCommand = async (request: FastifyRequest): Promise<void> => {
    const user = await users?.ofToken(basicTokens.get(request))
    if (user === undefined)
      throw new HttpError(401, request.headers.authorization ? WRONG_BASIC : NO_PASSWORD, 'wrong_password')
    commandUsers.set(request, user)
  }

  const requireToken = async (request: FastifyRequest, response: ServerResponse): Promise<void> => {
    const route = request.routeOptions.url
    if (route === undefined || OPEN_ROUTES.includes(route)) return
    if (!door.isClosed) await heard
    await takeBasic(request)
    if (route === '/command') return admitCommand(request)
    const token = tokenOf(request)
    if (MONITORING_ROUTES.includes(route) && isSameSecret(token ?? '', monitoring)) return
    const defined = await findDefined(token)
    if (defined === undefined && !door.isClosed) {
      guests.add(request)
      requireOpen(request)
      return void response.once(
        'close',
        door.onClose(() => response.destroy()),
      )
    }
    const keyToken = keyTokens && keyTokenOf(request)
    const isUser = defined !== undefined || (await identifyAccount(token)) !== null
    if (keyToken !== undefined) keyClients.set(request, await keyTokens!.admit(keyToken, request, response))
    else if (defined !== undefined) await admitDefined(request, response, defined)
    else if (!isUser) {
      // This does not count as a failed login, because a reverse proxy's password comes with every request of a page.
      if (token === undefined && readBasic(request.headers.authorization) !== null)
        throw new HttpError(401, WRONG_BASIC, 'wrong_password')
      if (token !== undefined) audit('token_refused', 'refused a token over HTTP', { address: request.ip })
      if (config.access !== 'keys') throw new HttpError(401, NO_LOGIN)
      throw new HttpError(401, MONITORING_ROUTES.includes(route) ? NO_MONITORING_TOKEN : NO_TOKEN)
    }
    requireOpen(request)
    if (!isUser) return
    const isValid = async (): Promise<boolean> =>
      (await (defined === undefined ? identifyAccount(token, true) : users!.ofToken(token))) != null
    follow(request, response, { session: sessionOf(token!), was: defined }, isValid)
  }

  const clientFor: Access['clientFor'] = (request) => {
    const token = tokenOf(request)
    const call = (service: string, data: Data, options?: PartOptions): Promise<Data> => {
      const isGuest = guests.has(request) || (request.routeOptions.url === '/session' && !door.isClosed)
      const caller = visitors.get(request)?.client ?? (isGuest ? guest() : client)
      const isLogin = isPasswordLogin(service, data)
      if (!options?.isPart && !throttle.take(request, isLogin ? 'logins' : 'calls')) return Promise.reject(RATE_LIMITED)
      if (keyClients.has(request)) return keyClients.get(request)!.call(service, data, options)
      // The servers mark an account that a guest makes. With ACCESS=keys, one that this client made would have all rights.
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
    // An account may have the name of a defined user, whose password need not be a valid one for an account. Where
    // nobody may claim a name, the rules for new passwords would only mislead.
    const isWrong = (error: CallError): boolean => (isDefined || isRequired(request)) && !error.retriable
    const reply = await clientFor(request)
      .call('login', credentials)
      .catch((error: CallError) => Promise.reject(isWrong(error) ? wrong : error))
    if (!isRequired(request)) return reply
    if (reply.token === undefined) throw wrong
    if (reply.outsider !== true) return reply
    const why = `${quote(user)} was not made by an operator, who can admit it with compasso password NAME --operator; ${LOGIN_STEP}`
    throw new CallError('unauthorised', why, false, 'no_right')
  }

  return {
    clientFor,
    addTo(http) {
      if (hasKeyOfCookie())
        http.addHook('onRequest', async (request) => void (door.isClosed && (await requireThisHost(request))))
      addCheck(http, (request, reply) => void throttle.admit(request, reply))
      http.addHook('onRequest', async (request, reply) => {
        const pass = passes.get(request)
        if (pass !== undefined) await admitPass(request, reply.raw, pass)
        else if (config.access !== 'open') await requireToken(request, reply.raw)
      })
      addSessionRoutes(http, { isRequired, identify, logIn, logouts })
    },
  }
}
