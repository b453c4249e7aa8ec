/** Requests to the management API, which the console passes on with the rights of the login. */
import { request } from '../../api.ts'

/** @param path its names, not yet escaped  @throws {ApiError} */
export async function manage<Body>(
  method: string,
  path: readonly string[],
  { body, query }: { body?: object; query?: Record<string, string> } = {},
): Promise<Body> {
  const address = path.map(encodeURIComponent).join('/') + (query ? `?${new URLSearchParams(query)}` : '')
  return (await request<{ body: Body }>('/amqp/api', { method, path: address, body })).body
}

export type ApiBinding = {
  vhost: string
  source: string
  routing_key: string
  destination_type: 'queue' | 'exchange'
  destination: string
  arguments: object
  properties_key: string
}
