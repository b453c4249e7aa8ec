/** The client with which a command talks to the cluster. */

import { userInfo } from 'node:os'
import type { WaitOptions } from '../../client/calls/requests.ts'
import type { CallOptions, Client, Data, ReplyOf, RequestOf, ServiceName } from '../../client/client.ts'
import { withCredentials } from '../../client/credentials.ts'
import { commandName } from '../../platform/base/installation.ts'
import { type Config, loadConfig, readEnvironment } from '../../platform/config/config.ts'
import { isSpare } from '../../platform/net/credentials.ts'
import { EXIT, Failure } from '../failure.ts'
import { say } from '../terminal/output.ts'
import { isClusterClosed } from './closed.ts'
import { requireProcess } from './down.ts'
import { clientCredentials } from './keys.ts'
import { hasLogin } from './rights.ts'
import { savedTokens } from './tokens.ts'
import { callAndExplain } from './waiting.ts'

export type SessionOptions = {
  /** Whether the command also subscribes. */
  proxy?: boolean
  /** Whether its requests run in the background, so that the user is not told when they take long. */
  quiet?: boolean
  /** Whether the saved tokens are neither used nor changed. */
  anonymous?: boolean
  /** Whether `call` fetches large values. Otherwise it gives `large`, as subscriptions always do here. */
  whole?: boolean
}

const STALE = `this answer is stale: it may lack the newest changes — see ${commandName()} status`
let interruption = new AbortController()

/** Ends the requests of the running command. The prompt does this after Ctrl-C, because its process goes on. */
export function interrupt(): void {
  interruption.abort(new Failure('interrupted; a write that was sent may still take effect', EXIT.interrupted))
  interruption = new AbortController()
}

/**
 * Calls a function with a client, and closes the client afterwards.
 * @throws {Failure} within two seconds if no broker (or proxy) answers
 */
export async function withClient<T>(use: (client: Client) => Promise<T>, options: SessionOptions = {}): Promise<T> {
  const { signal } = interruption
  const config = loadConfig()
  const { brokerUrls, proxyOutUrls } = config
  await requireProcess('broker', config)
  // A user's subscriptions use no proxy.
  if (options.proxy === true && !hasLogin()) await requireProcess('proxy', config)
  const credentials = clientCredentials(config)
  // The client connects to the proxy at once, which would log a connection without the key as a refusal.
  if (options.proxy === true && isSpare(credentials) && (await isClusterClosed(config))) await credentials.take()
  const { connect } = await import('../../client/client.ts')
  const { KEEPS_LARGE } = await import('../../client/payload-reader.ts')
  const client = connect({
    broker: brokerUrls,
    tokens: options.anonymous === true ? undefined : savedTokens(brokerUrls),
    ...withCredentials(credentials),
    exactPayloads: true,
    ...(options.proxy === true && {
      proxy: proxyOutUrls,
      [KEEPS_LARGE]: true,
    }),
  })
  const usual: WaitOptions = { builtIn: true, keepsLarge: !options.whole }
  const call = (service: string, data: Data, more?: CallOptions): Promise<Data> =>
    client.call(service, data, { ...usual, ...more })
  const own: Client = Object.assign(Object.create(client), { call })
  try {
    return await use(options.quiet === true ? own : attended(own, config, signal))
  } finally {
    await client.close(0)
  }
}

/** A client for which a person waits: it says why an answer takes long and when it is stale, and can be interrupted. */
function attended(client: Client, config: Config, signal: AbortSignal): Client {
  let wasStale = false
  const call = async (service: string, data: Data, options?: CallOptions): Promise<Data> => {
    const reply = await callAndExplain(client, config, service, data, { signal, ...options })
    // One line is enough for all pages of a list.
    const isSaid = wasStale && (data?.after != null || data?.before != null)
    wasStale = reply.stale === true
    if (wasStale && !isSaid) say(STALE)
    return reply
  }
  return Object.assign(Object.create(client), { call })
}

/** Sends one request to a service that comes with Compasso. @throws {CallError} if it is refused or not answered */
export function request<Name extends ServiceName>(service: Name, data: RequestOf<Name>): Promise<ReplyOf<Name>> {
  return withClient((client) => client.call(service, data))
}

let loggedIn: string | null = null

/** Makes a user the default for the later commands of the prompt. */
export function setDefaultUser(user: string): void {
  loggedIn = user
}

export const userOption = (description = 'the user') => ['-u, --user <name>', description, defaultUser()] as const

/** The default of `--user`: who has logged in at the prompt, or else the login's or the operating system's user. */
export function defaultUser(): string {
  if (loggedIn !== null) return loggedIn
  try {
    return readEnvironment().COMPASSO_USER || userInfo().username
  } catch {
    // In a container, the user's id may have no name. The command itself reports a broken .env.
    return 'me'
  }
}
