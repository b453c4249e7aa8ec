/**
 * Decides who may use the gateway. With ACCESS=keys the gateway holds a key on behalf of its callers. So it serves only
 * users with a password, and lets nobody set a first password: that takes a key. A key's own token has the
 * rights of that key (key-tokens.ts).
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { CallError, type Client, type Data } from '../../client/client.ts'
import { isSameSecret, monitoringToken } from '../../platform/keys/tokens.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import type { Application } from '../../protocol/service.ts'
import { isPasswordLogin } from '../../rpc/calls.ts'
import type { PartOptions } from '../../rpc/large/replies.ts'
import { HttpError } from '../http-error.ts'
import { keyTokenOf, tokenOf } from './caller.ts'
import { createIdentify, RECHECK_MS } from './identify.ts'
import type { KeyTokens } from './key-tokens.ts'
import { addSessionRoutes } from './session.ts'
import { createThrottle, TOO_FAST } from './throttle.ts'

/** Every other route needs a token, also one that is added later. */
const OPEN_ROUTES = ['/', '/page/*', '/healthz', '/openrpc.json', '/session']
const MONITORING_ROUTES = ['/metrics', '/summary', '/audit', '/logs', '/amqp']
const NO_TOKEN =
  'this cluster has ACCESS=keys: send a valid token as "Authorization: Bearer"; POST /session returns one, and so does keys add --http'
const NO_MONITORING_TOKEN =
  'this cluster has ACCESS=keys: send the token that compasso monitoring-token prints as "Authorization: Bearer", or one from POST /session'

export type Access = {
  /** Adds the checks to all routes, and the routes of `/session`. */
  addTo(http: FastifyInstance): void
  /** The client that makes the calls of one request. */
  clientFor(request: FastifyRequest): Pick<Client, 'call'>
}

export function createAccess(
  { config, clusterKey, audit }: Pick<RoleContext, 'config' | 'clusterKey' | 'audit'>,
  { services }: Pick<Application<never>, 'services'>,
  client: Client,
  keyTokens: KeyTokens | undefined,
): Access {
  const isClosed = config.access === 'keys'
  const monitoring = monitoringToken(clusterKey)
  const identify = createIdentify(client)
  const throttle = createThrottle(config.httpRate, audit)
  const keyClients = new WeakMap<FastifyRequest, Client>()

  const requireToken = async (request: FastifyRequest, { raw: response }: FastifyReply): Promise<void> => {
    const route = request.routeOptions.url
    const token = tokenOf(request)
    if (route === undefined || OPEN_ROUTES.includes(route)) return
    if (MONITORING_ROUTES.includes(route) && isSameSecret(token ?? '', monitoring)) return
    const keyToken = keyTokenOf(request)
    if (keyToken !== undefined) keyClients.set(request, await keyTokens!.admit(keyToken, request, response))
    else if ((await identify(token)) === null) {
      if (token !== undefined) audit('token_refused', 'refused a token over HTTP', { address: request.ip })
      throw new HttpError(401, MONITORING_ROUTES.includes(route) ? NO_MONITORING_TOKEN : NO_TOKEN)
    }
    // The routes give back their resources on `close`, which they would have missed.
    if (request.socket.destroyed) throw new HttpError(400, 'the connection is closed')
    if (keyToken !== undefined) return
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
    const call = (service: string, data: Data, options?: PartOptions): Promise<Data> => {
      const isLogin = isPasswordLogin(service, data)
      if (!options?.isPart && !throttle.take(request, isLogin ? 'logins' : 'calls'))
        return Promise.reject(new CallError('unavailable', TOO_FAST, true, 'rate_limited'))
      if (keyClients.has(request)) return keyClients.get(request)!.call(service, data, options)
      if (isLogin && isClosed) return client.call(service, { ...data, claim: false }, options)
      // Other services may be answered by foreign workers, which must not get the token.
      const sendsToken = token !== undefined && 'actor' in (services.get(service) ?? {})
      return client.call(service, sendsToken ? { token, ...data } : data, options)
    }
    return { call: call as Client['call'] }
  }

  return {
    clientFor,
    addTo(http) {
      http.addHook('onRequest', async (request, reply) => throttle.admit(request, reply))
      if (isClosed) http.addHook('onRequest', requireToken)
      addSessionRoutes(http, { isClosed, identify, clientFor })
    },
  }
}
