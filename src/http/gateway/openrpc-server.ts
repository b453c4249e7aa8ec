/** Tells the readers of the OpenRPC document where to send their calls. */
import type { FastifyRequest } from 'fastify'

/** Adds the URL of `/rpc` as the request's client knows it. OpenRPC's validator takes only an absolute one. */
export function servedAt(document: object, { host, headers }: FastifyRequest): object {
  const scheme = /^https\b/i.test(String(headers['x-forwarded-proto'])) ? 'https' : 'http'
  const base = `${scheme}://${host}`
  if (!URL.canParse(base)) return document
  return { ...document, servers: [{ name: 'gateway', url: new URL('/rpc', base).href }] }
}
