/** Sends requests to the JSON gateway of one etcd node: with or without TLS, and logged in if LOG_URL names a user. */
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import { text } from 'node:stream/consumers'
import { StartError } from '../../../platform/base/start-error.ts'
import type { LogAddress } from '../../../platform/config/log-url.ts'
import { explainOpening } from '../../../platform/net/tls-errors.ts'
import { readTlsFiles } from '../../../platform/net/tls-files.ts'
import { readToken } from './etcd-replies.ts'
import { LOG_NAME, type Reading, TrimRefused } from './log.ts'

/** @returns a response with the status 200 */
export type Post = (path: string, body: object) => Promise<IncomingMessage>

const HEADERS = {
  // With this header, a node that has no leader says so instead of waiting.
  'grpc-metadata-hasleader': 'true',
  // Without this one, etcd takes the name in its own certificate for the user of a request that has no token.
  accept: 'application/json',
}
/** The token has expired, the node has forgotten it, users or roles have changed, or logins have been switched on. */
const NEEDS_LOGIN = /invalid auth token|revision (of auth store|in header) is old|user name is empty/
const OF_GRPC = /^connection (closed|error)|SubConns|remote error: tls|broken pipe|connection reset/

/** etcd's own words for an error. */
class Refusal extends Error {}

export function connectGateway({ address, node, onFailure, signal }: Reading): Post {
  const { tls, username, password } = address
  const options = { keepAlive: true, noDelay: true }
  const agent = tls === undefined ? new Agent(options) : new TlsAgent({ ...options, ...readTlsFiles(tls) })
  const target = { ...node, protocol: tls === undefined ? 'http:' : 'https:', method: 'POST', agent }
  signal.addEventListener('abort', () => agent.destroy())

  let hasAnswered = false
  const explained = (error: Error): Error => (hasAnswered ? error : explainOpening(error, 'etcd', tls))
  const send = async (path: string, body: object, token: string | null): Promise<IncomingMessage> => {
    signal.throwIfAborted()
    const headers = token === null ? HEADERS : { ...HEADERS, authorization: token }
    const sent = request({ ...target, path: `/v3/${path}`, headers })
    sent.on('error', (error) => onFailure(explained(error))).end(JSON.stringify(body))
    const [response] = (await once(sent, 'response').catch((error) => Promise.reject(explained(error)))) as [
      IncomingMessage,
    ]
    hasAnswered = true
    if (response.statusCode === 200) return response
    const page = await text(response)
    const said = /"message":\s*"((?:[^"\\]|\\.)*)"/.exec(page)?.[1]
    throw said === undefined ? explainStatus(response.statusCode, page) : new Refusal(said.replaceAll('\\"', '"'))
  }
  const logIn = async (): Promise<string | null> => {
    if (username === '') return null
    try {
      return readToken(await text(await send('auth/authenticate', { name: username, password }, null)))
    } catch (error) {
      // So the servers can be given their password before etcd demands it.
      if (error instanceof Refusal && error.message.includes('authentication is not enabled')) return null
      throw error
    }
  }

  /** Requests share one login, because etcd takes long to check a password. */
  let login: Promise<string | null> | undefined
  const post: Post = async (path, body) => {
    login ??= logIn()
    const used = login
    const token = await used
    try {
      return await send(path, body, token)
    } catch (error) {
      if (username === '' || !(error instanceof Refusal && NEEDS_LOGIN.test(error.message))) throw error
      if (login === used) login = logIn()
      return send(path, body, await login)
    }
  }
  return (path, body) =>
    post(path, body).catch((error: Error) => {
      throw error instanceof Refusal ? explainRefusal(error.message, path, address) : error
    })
}

function explainStatus(status: number | undefined, page: string): Error {
  // etcd 3.4 has its JSON gateway off if it is started with a configuration file that does not mention it.
  if (status === 404)
    return new Error(
      'it answers with HTTP status 404; if it is etcd, this is not its port for clients, or its JSON gateway is off: set "enable-grpc-gateway: true" in its configuration file',
    )
  if (page.includes('CommonName of client'))
    return new StartError(
      'it has logins switched on, and then refuses a client certificate with a common name (CN); give LOG_CERT_FILE one without',
    )
  if (page.includes('HTTP request to an HTTPS server')) return new Error('it expects TLS; use etcds://')
  return new Error(`it answers with HTTP status ${status}, so it may not be etcd`)
}

function explainRefusal(said: string, path: string, { username, tls }: LogAddress): Error {
  if (said.includes('invalid user ID or password'))
    return new StartError(`it refuses the user ${username}: the name or the password is wrong`)
  if (username === '' && /user name is empty|permission denied/.test(said))
    return new StartError('it demands a login; put user:password@ before the first host')
  // The servers can go on without compaction for a long time.
  if (said.includes('permission denied') && path === 'kv/compaction')
    return new TrimRefused(`the user ${username} has no permission to compact it; grant the role root`)
  if (said.includes('permission denied'))
    return new StartError(`the user ${username} has no permission for the key ${LOG_NAME}; grant readwrite on it`)
  // The gateway is a client of its own node, and shows it the node's certificate.
  if (tls !== undefined && OF_GRPC.test(said))
    return new Error(
      `its JSON gateway cannot reach its own node (${said}); the node's certificate needs the usage clientAuth, and a CA that the node trusts`,
    )
  return new Error(explain(said))
}

export const explain = (said: string): string =>
  said.includes('no leader') ? 'it has no leader, so its cluster may have no quorum' : said
