/** Who has sent an HTTP request. */
import type { FastifyRequest } from 'fastify'

export const COOKIE = 'compasso_token'
const COOKIE_VALUE = new RegExp(`(?:^|;\\s*)${COOKIE}=([^;]+)`)
const PROXY_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip']

/** The bearer token, or else the cookie's. It has not been checked. */
export const tokenOf = ({ headers }: Pick<FastifyRequest, 'headers'>): string | undefined =>
  /^Bearer (\S+)$/i.exec(headers.authorization ?? '')?.[1] ?? COOKIE_VALUE.exec(headers.cookie ?? '')?.[1]

/** Whether a reverse proxy says that it has passed the request on. */
export const isProxied = ({ headers }: FastifyRequest): boolean =>
  PROXY_HEADERS.some((name) => headers[name] !== undefined)

export const isFromThisMachine = (request: FastifyRequest): boolean =>
  request.socket.remoteAddress?.startsWith('127.') === true && !isProxied(request)

/** Whose share a request uses. The programs of this machine have one address, so their names tell them apart. */
export const callerOf = (request: FastifyRequest): string =>
  isFromThisMachine(request) ? `${request.ip} ${request.headers['user-agent']}` : request.ip
