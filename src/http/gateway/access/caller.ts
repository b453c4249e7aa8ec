/** Who has sent an HTTP request. */
import type { FastifyRequest } from 'fastify'
import type { Pass } from '../../../platform/keys/pass.ts'
import { isKeyToken } from '../../../platform/keys/tokens.ts'
import type { DefinedUser } from './visitor.ts'

export const COOKIE = 'compasso_token'
const COOKIE_VALUE = new RegExp(`(?:^|;\\s*)${COOKIE}=([^;]+)`)
const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip']

/** The requests that a listener has relayed from its management port. The gateway's first hook fills this. */
export const passes = new WeakMap<FastifyRequest, Pass>()

export const addressOf = (request: FastifyRequest): string => passes.get(request)?.address ?? request.ip ?? ''

type Headed = Pick<FastifyRequest, 'headers'>

const bearerOf = ({ headers }: Headed): string | undefined => /^Bearer (\S+)$/i.exec(headers.authorization ?? '')?.[1]

/** The bearer token, if it has the form of those of `keys add --http`. It has not been checked. */
export function keyTokenOf(request: Headed): string | undefined {
  const token = bearerOf(request)
  return token !== undefined && isKeyToken(token) ? token : undefined
}

/** The tokens for which requests have logged in with HTTP's Basic authentication. */
export const basicTokens = new WeakMap<Headed, string>()

/** The defined users who have given their passwords with a request to `/command`. */
export const commandUsers = new WeakMap<Headed, DefinedUser>()

/**
 * For each request with a login, a function that finds out whether that login still holds. It learns of every logout
 * and change of users that was confirmed before its call, and closes the response if it resolves with false (A17).
 */
export const confirmations = new WeakMap<Headed, () => Promise<boolean>>()

/** Any other bearer token, or else the cookie's. It has not been checked. */
export const tokenOf = (request: Headed): string | undefined =>
  keyTokenOf(request) !== undefined
    ? undefined
    : (basicTokens.get(request) ?? bearerOf(request) ?? COOKIE_VALUE.exec(request.headers.cookie ?? '')?.[1])

/** Whether a reverse proxy says that it has passed the request on. */
export const isProxied = ({ headers }: FastifyRequest): boolean =>
  PROXY_HEADERS.some((name) => headers[name] !== undefined)

export const isFromThisMachine = (request: FastifyRequest): boolean =>
  request.socket.remoteAddress?.startsWith('127.') === true && !isProxied(request)

/** Whose share a request uses. The programs of this machine have one address, so their names tell them apart. */
export const callerOf = (request: FastifyRequest): string =>
  isFromThisMachine(request) ? `${request.ip} ${request.headers['user-agent']}` : addressOf(request)
