/** Follows the messages of one channel, of all channels, or to a user. */

import type { Client, Data, OfUser } from '../../../client/client.ts'
import { CallError } from '../../../client/error.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { endedBy, pause } from '../../../platform/base/waiting.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { keepConnected } from '../../../platform/net/libzmq/retry.ts'
import { createSocket } from '../../../platform/net/libzmq/sockets.ts'
import { clientCredentials } from '../../cluster/keys.ts'
import { probeAny } from '../../cluster/probe.ts'
import { hasLogin, mayRead, ownRights } from '../../cluster/rights.ts'
import { Failure } from '../../failure.ts'
import { namesAfter, storedName } from '../../names.ts'
import { say } from '../../terminal/output.ts'
import { followAllOrdered } from './all-ordered.ts'

/** The start: a position, or `last` for the newest message. */
export type From = number | 'last'

export type Follow = {
  client: Client
  from: From
  /** If it returns a promise, the next message waits for that. */
  show(event: Data): unknown
  /** Called once, when the subscription is ready. */
  onReady(): void
  signal: AbortSignal
}

/** Follows a channel until the signal is aborted. @throws {Failure} if the channel does not exist */
export async function followChannel(follow: Follow, typed: string): Promise<void> {
  const channel = await storedName(follow.client, 'channels', typed)
  // The list also lacks the channels that a key may not read. This gets the refusal that says so.
  if (channel === null && !mayRead(await ownRights(follow.client), typed))
    await follow.client.call('history', { channel: typed, limit: 1 })
  if (channel === null)
    throw new Failure(
      `there is no channel ${JSON.stringify(typed)} — ${commandName()} channels lists all channels, ${commandName()} channel NAME creates one`,
    )
  await read(follow, channel)
}

/** Follows the direct messages to a user until the signal is aborted. @throws {Failure} if the user does not exist */
export async function followUser(follow: Follow, typed: string): Promise<void> {
  const user = await storedName(follow.client, 'users', typed)
  if (user === null)
    throw new Failure(`there is no user ${JSON.stringify(typed)} — ${commandName()} users lists all users`)
  await read(follow, { user })
}

/** The interval between two searches for new channels. */
const LOOK_MS = 2000

/** Follows all channels that the key may read, including those that are created later, until the signal is aborted. */
export async function followAll(follow: Follow): Promise<void> {
  return (await ownRights(follow.client)) === null ? followAllOrdered(follow, follow.from) : followEach(follow)
}

/** Follows each channel by a subscription of its own, for a limited key or user, which may not read `publications`. */
export async function followEach(follow: Follow): Promise<void> {
  const { client, signal } = follow
  const followed = new Set<string>()
  const ended = endedBy(signal)
  let failure: unknown = null
  const add = (channel: string, from: From): Promise<void> =>
    new Promise((onReady) => {
      followed.add(channel)
      read({ ...follow, from, onReady, signal: ended.signal }, channel)
        .catch((error) => {
          const code = error instanceof CallError ? error.code : null
          if (code === 'unknown_channel') return void followed.delete(channel)
          if (code === 'expired') {
            say(`some messages of ${JSON.stringify(channel)} have expired, and are not shown`)
            return add(channel, 0)
          }
          failure ??= error
          return ended.abort()
        })
        // If following fails, the others do not wait for it.
        .finally(onReady)
    })
  const first = await namesAfter(client, 'channels')
  let { last } = first
  await Promise.all(first.names.map((channel) => add(channel, follow.from)))
  if (!ended.signal.aborted) follow.onReady()
  while (!ended.signal.aborted) {
    await pause(LOOK_MS, ended.signal)
    if (ended.signal.aborted) break
    const found = await namesOrNone(client, last)
    for (const channel of found.names) if (!followed.has(channel)) void add(channel, 0)
    last = found.last
  }
  if (failure !== null) throw failure
}

async function read({ client, from, signal, show, onReady }: Follow, of: string | OfUser): Promise<void> {
  const subscription = client.subscribe(of, { from, signal })
  subscription.ready.then(onReady, () => {})
  for await (const event of subscription) await show(event)
}

/** The channels that were created after `last`; none if the cluster cannot answer now. */
async function namesOrNone(client: Client, last: string | null): ReturnType<typeof namesAfter> {
  try {
    return await namesAfter(client, 'channels', last)
  } catch (error) {
    if (error instanceof CallError && error.retriable) return { names: [], last, stale: true }
    // That channel was erased.
    if (error instanceof CallError && error.code === 'unknown_channel') return namesOrNone(client, null)
    throw error
  }
}

const WATCH_MS = 3000

/** Reports when the proxy stops answering, and when it is back. In between, messages arrive late. */
export async function watchProxy(signal: AbortSignal): Promise<void> {
  const config = loadConfig()
  const { proxyOutUrls } = config
  // A user's subscriptions use no proxy.
  if (hasLogin()) return
  const credentials = clientCredentials(config)
  let wasThere = true
  const report = (isThere: boolean): void => {
    if (isThere === wasThere || signal.aborted) return
    wasThere = isThere
    say(isThere ? 'the proxy is back' : `the proxy at ${proxyOutUrls.join(', ')} does not answer any more — waiting`)
  }
  // A connection notices a proxy that dies and is back at once. The probes notice one that hangs.
  const socket = createSocket('sub')
  const onProxies = (count: number): void => report(count > 0)
  keepConnected(socket, credentials, () => {}, onProxies, false)(proxyOutUrls)
  for (;;) {
    await pause(WATCH_MS, signal)
    if (signal.aborted) return socket.close()
    report((await probeAny(proxyOutUrls)) === 'there')
  }
}
