/** Asks the processes of the cluster over HTTP. It does not use `fetch`, which is slow to load. */

import { Agent, get, type IncomingMessage, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { sharedLookup } from './names.ts'
import { CLUSTER_HEADER, ownCluster } from './own-cluster.ts'

const LIMIT_MS = 3000
/** With `NODE_USE_ENV_PROXY`, the global agent would send the tokens to the proxy of the environment. */
const agent = new Agent({ keepAlive: true, timeout: 5000, lookup: sharedLookup })

/** The headers that carry a token, if there is one. */
export const bearer = (token: string | undefined): Record<string, string> =>
  token === undefined ? {} : { authorization: `Bearer ${token}` }

const headersOf = (token: string | undefined) => ({ ...bearer(token), [CLUSTER_HEADER]: ownCluster() })

/** Resolves when the headers of the response have arrived. */
export const httpGet = (url: string, signal: AbortSignal, token?: string): Promise<IncomingMessage> =>
  new Promise(
    (resolve, reject) => void get(url, { agent, signal, headers: headersOf(token) }, resolve).on('error', reject),
  )

/** The same for a POST. */
export const httpPost = (url: string, signal: AbortSignal, token?: string, body?: string): Promise<IncomingMessage> =>
  new Promise((resolve, reject) => {
    request(url, { method: 'POST', agent, signal, headers: headersOf(token) }, resolve)
      .on('error', reject)
      .end(body)
  })

/** @throws an `AbortError` if no answer comes in time, a `SyntaxError` if it is not JSON, or the connection's error */
export const getJson = (url: string, limitMs = LIMIT_MS, token?: string): Promise<unknown> =>
  httpGet(url, AbortSignal.timeout(limitMs), token).then(json)

/**
 * Asks a console, and posts `sent` if there is one. The console knows few of its host's names, and refuses the others
 * for fear of web pages. A command is none, so it calls it `localhost`.
 * @throws as `getJson`
 */
export async function askJson(
  url: string,
  limitMs: number,
  authorization?: string,
  sent?: object,
): Promise<{ status: number; body: unknown }> {
  const headers = {
    host: 'localhost',
    ...(authorization && { authorization }),
    ...(sent && { 'content-type': 'application/json' }),
  }
  const options = { method: sent ? 'POST' : 'GET', agent, signal: AbortSignal.timeout(limitMs), headers }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, options, resolve).on('error', reject).end(JSON.stringify(sent))
  })
  return { status: response.statusCode!, body: await json(response) }
}
