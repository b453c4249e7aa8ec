/** Follows the messages of one channel, of all channels, or to a user. */

import type { Client, Data, Subscription } from '../../../client/client.ts'
import { CallError } from '../../../client/error.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { endedBy, pause } from '../../../platform/base/waiting.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { keepConnected } from '../../../platform/net/libzmq/retry.ts'
import { createSocket } from '../../../platform/net/libzmq/sockets.ts'
import { clientCredentials } from '../../cluster/keys.ts'
import { probeAny } from '../../cluster/probe.ts'
import { mayRead, ownRights } from '../../cluster/rights.ts'
import { Failure } from '../../failure.ts'
import { namesAfter, storedName } from '../../names.ts'
import { say } from '../../terminal/output.ts'
import { followAllOrdered } from './all-ordered.ts'

/** The start: a position, or `last` for the newest message; both without gaps. Undefined: live, and messages may be lost. */
export type From = number | 'last' | undefined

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
  await read(follow, subscribe(follow, channel, follow.from), follow.onReady)
}

/** Follows the direct messages to a user until the signal is aborted. @throws {Failure} if the user does not exist */
export async function followUser(follow: Follow, typed: string): Promise<void> {
  const user = await storedName(follow.client, 'users', typed)
  if (user === null)
    throw new Failure(`there is no user ${JSON.stringify(typed)} — ${commandName()} users lists all users`)
  await read(follow, subscribe(follow, { user }, follow.from), follow.onReady)
}

/** The interval between two searches for new channels. */
const LOOK_MS = 2000

/** Follows all channels until the signal is aborted. A channel that is created later is followed from its first message. */
export async function followAll(follow: Follow): Promise<void> {
  if (follow.from !== undefined) return followAllOrdered(follow, follow.from)
  const { client, signal } = follow
  const followed = new Set<string>()
  const ended = endedBy(signal)
  let failure: unknown = null
  const add = (channel: string, from: From): Promise<void> =>
    new Promise((resolve) => {
      followed.add(channel)
      const subscription = subscribe({ ...follow, signal: ended.signal }, channel, from)
      read(follow, subscription, resolve)
        .catch((error) => {
          if (error instanceof CallError && error.code === 'unknown_channel') return void followed.delete(channel)
          failure ??= error
          ended.abort()
        })
        // If following fails, the others do not wait for it.
        .finally(resolve)
    })
  // A channel that a search does not find has no message up to this position, so nobody has to scan the file before it.
  let position = (await newestPosition(client)) ?? 0
  const first = await namesAfter(client, 'channels')
  let { last } = first
  if (first.stale === true) position = 0
  await Promise.all(first.names.map((channel) => add(channel, undefined)))
  if (!ended.signal.aborted) follow.onReady()
  while (!ended.signal.aborted) {
    await pause(LOOK_MS, ended.signal)
    if (ended.signal.aborted) break
    const newest = await newestPosition(client)
    const found = await namesOrNone(client, last)
    for (const channel of found.names) if (!followed.has(channel)) void add(channel, position)
    last = found.last
    if (found.stale !== true) position = newest ?? position
  }
  if (failure !== null) throw failure
}

function subscribe({ client, signal }: Follow, of: string | { user: string }, from: From): Subscription {
  return client.subscribe(of, from === undefined ? { signal } : { from, signal })
}

async function read(follow: Follow, subscription: Subscription, onReady: () => void): Promise<void> {
  subscription.ready.then(onReady, () => {})
  let missed = 0
  for await (const event of subscription) {
    await follow.show(event)
    if (subscription.missed === missed) continue
    say(
      `${subscription.missed - missed} messages were dropped because they came faster than they were read — see ${commandName()} history`,
    )
    missed = subscription.missed
  }
}

/** Null if the cluster cannot tell. */
async function newestPosition(client: Client): Promise<number | null> {
  try {
    return (await client.call('publications', { limit: 1 })).position
  } catch (error) {
    if (error instanceof CallError) return null
    throw error
  }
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

/** Reports when the proxy stops answering, and when it is back: in between, no messages arrive. */
export async function watchProxy(signal: AbortSignal): Promise<void> {
  const config = loadConfig()
  const { proxyOutUrls } = config
  let wasThere = true
  const report = (isThere: boolean): void => {
    if (isThere === wasThere || signal.aborted) return
    wasThere = isThere
    say(isThere ? 'the proxy is back' : `the proxy at ${proxyOutUrls.join(', ')} does not answer any more — waiting`)
  }
  // A connection notices a proxy that dies and is back at once. The probes notice one that hangs.
  const socket = createSocket('sub')
  const onProxies = (count: number): void => report(count > 0)
  const credentials = config.access === 'passwords' ? undefined : clientCredentials(config)
  keepConnected(socket, credentials, () => {}, onProxies, false)(proxyOutUrls)
  for (;;) {
    await pause(WATCH_MS, signal)
    if (signal.aborted) return socket.close()
    report((await probeAny(proxyOutUrls)) === 'there')
  }
}
