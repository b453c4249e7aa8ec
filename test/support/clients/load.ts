/**
 * Clients that call all kinds of services at random, one request after the other, and record the outcomes for history.ts. There
 * are two kinds: the client library, which retries, and plain REQ sockets, which do not.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type ClientOptions, connect, type Data } from '../../../src/client/client.ts'
import { waitFor } from '../wait.ts'
import { type Ask, plainClient } from './clients.ts'
import { random } from './garbage.ts'
import type { Operation } from './history.ts'
import { Reader } from './load-reads.ts'
import { atFullSpeed, nextTurn } from './pace.ts'

export type LoadOptions = {
  /** The endpoints of the brokers. */
  broker: string | string[]
  key?: ClientOptions['key']
  /** The number of clients of each kind. */
  library?: number
  plain?: number
  seed?: number
  /** Put in front of the clients' names, which must differ between two loads on one cluster. */
  prefix?: string
  /** The least pause after each request, ms. pace.ts says when it is longer. */
  pauseMs?: number
}

export type Load = {
  operations(): Operation[]
  reads: Reader['counts']
  /**
   * Reads that lacked a write although the same client had been told that it succeeded, and channel names that were given to
   * two clients.
   */
  violations: string[]
  answered(): number
  /** How many logins were answered OK. */
  logins(): number
  /** Lets the clients finish their requests, and keeps them from sending more until `work` is done. */
  rest(work: () => Promise<unknown>): Promise<void>
  /** Resolves when every client has got `count` more answers OK. */
  more(count: number): Promise<void>
  /** The longest time in which no client got an OK, ms. */
  longestWithoutOkMs(): number
  /** Stops the clients; resolves when every pending request is answered or given up. */
  stop(): Promise<void>
}

/** The deadline of the client library. After it, the outcome of the request is unknown. */
const DEADLINE_MS = 8000
/** Longer than the limits of servers (5 s) and broker (10 s), so a plain client gets an answer if they live. */
const PLAIN_TIMEOUT_MS = 12_000
/** The number of clients that try to create each contested channel. */
const CONTESTANTS = 3
const REST_MS = 50

type Shared = {
  operations: Operation[]
  violations: string[]
  reader: Reader
  contested: Operation[]
  prefix: string
  pauseMs: number
  stopping: boolean
  /** Null while the clients work; otherwise those that have stopped to rest. */
  resting: Set<Actor> | null
  okayed: number
  logins: number
  /** When a client last got an OK, and the longest gap so far. */
  lastOkAt: number
  longestGapMs: number
}
type Actor = { name: string; ask: Ask; next: () => number; shared: Shared; number: number; okayed: number }

/** Starts the clients. Each first logs in and creates its own channel. */
export async function startLoad(options: LoadOptions): Promise<Load> {
  const { broker, library = 2, plain = 2, seed = 1, prefix = '', pauseMs = 10 } = options
  const [operations, violations]: [Operation[], string[]] = [[], []]
  const client = connect({ broker, key: options.key })
  const url = typeof broker === 'string' ? broker : broker[0]!
  const plainClients = Array.from({ length: plain }, () => plainClient(url, PLAIN_TIMEOUT_MS))
  const shared: Shared = {
    operations,
    violations,
    reader: new Reader(violations),
    contested: [],
    prefix,
    pauseMs,
    stopping: false,
    resting: null,
    okayed: 0,
    logins: 0,
    lastOkAt: performance.now(),
    longestGapMs: 0,
  }
  const asks = [...Array.from({ length: library }, () => fromLibrary(client)), ...plainClients.map(({ ask }) => ask)]
  const actors = asks.map((ask, index): Actor => {
    const name = `${prefix}${index < library ? 'library' : 'plain'}-${index + 1}`
    return { name, ask, next: random(seed * 1000 + index), shared, number: 0, okayed: 0 }
  })
  const close = async (): Promise<void> => {
    await client.close(0)
    for (const one of plainClients) one.close()
  }
  try {
    for (const actor of actors) await settleIn(actor)
  } catch (error) {
    await close()
    throw error
  }
  shared.lastOkAt = performance.now()
  const running = Promise.all(actors.map(run))
  const failed = running.then(
    () => null,
    (error: unknown) => error ?? new Error('a client failed'),
  )
  return {
    operations: () => [...operations, ...claims(shared.contested, violations)],
    reads: shared.reader.counts,
    violations,
    answered: () => shared.okayed,
    logins: () => shared.logins,
    async rest(work) {
      const resting = new Set<Actor>()
      shared.resting = resting
      try {
        await waitFor(() => resting.size === actors.length, 'all clients to rest')
        await work()
      } finally {
        shared.resting = null
        shared.lastOkAt = performance.now()
      }
    },
    async more(count) {
      const goals = actors.map(({ okayed }) => okayed + count)
      const has = (): string => actors.map(({ name, okayed }, i) => `${name} ${okayed}/${goals[i]}`).join(', ')
      const reached = waitFor(
        () => actors.every(({ okayed }, i) => okayed >= goals[i]!),
        () => `answers: ${has()}; last: ${JSON.stringify(operations.at(-1))}`,
        90_000,
      )
      await atFullSpeed(
        Promise.race([reached, failed.then((error) => (error === null ? null : Promise.reject(error)))]),
      )
    },
    longestWithoutOkMs: () => Math.round(shared.longestGapMs),
    async stop() {
      if (shared.stopping) return
      shared.stopping = true
      noteGap(shared)
      await running.finally(close)
    },
  }
}

/** The data of the library's answer, also for errors; throws if there is no answer. */
const fromLibrary =
  (client: ReturnType<typeof connect>): Ask =>
  async (service, data) => {
    try {
      return await client.call(service, data, { deadlineMs: DEADLINE_MS })
    } catch (error) {
      if (!(error instanceof CallError) || error.code === 'timeout') throw error
      const { code, description, retriable } = error
      return { status: 'erro', code, description, retriable }
    }
  }

async function settleIn(actor: Actor): Promise<void> {
  const results = [await login(actor, actor.name), await create(actor, roomOf(actor))]
  if (results.some((result) => result !== 'ok')) throw new Error(`${actor.name} could not log in: ${results}`)
}

/** The client's channel. Its name differs from all user names, so that one text belongs to one operation. */
const roomOf = ({ name }: { name: string }): string => `${name}-room`

async function run(actor: Actor): Promise<void> {
  const { shared, next } = actor
  while (!shared.stopping) {
    if (shared.resting !== null) {
      shared.resting.add(actor)
      await sleep(REST_MS)
      continue
    }
    await act(actor, next())
    if (shared.pauseMs > 0) await sleep(shared.pauseMs)
    await nextTurn()
  }
}

async function act(actor: Actor, kind: number): Promise<unknown> {
  const { name, ask, shared } = actor
  if (kind < 0.5) return publish(actor)
  if (kind < 0.7) return message(actor)
  if (kind < 0.74) return login(actor, `${name}-${++actor.number}`)
  if (kind < 0.78) return create(actor, `${name}-${++actor.number}`)
  if (kind < 0.82) return contest(actor)
  if (kind < 0.83) return refused(actor)
  return shared.reader.read({ name, room: roomOf(actor) }, ask, actor.next())
}

async function publish(actor: Actor): Promise<void> {
  const text = `${actor.name} publishes ${++actor.number}`
  const result = await attempt(actor, text, 'publish', { user: actor.name, channel: roomOf(actor), message: text })
  if (result === 'ok') actor.shared.reader.expect(actor.name, 'published', text)
}

async function message(actor: Actor): Promise<void> {
  const text = `${actor.name} writes ${++actor.number}`
  const result = await attempt(actor, text, 'message', { src: actor.name, dst: actor.name, message: text })
  if (result === 'ok') actor.shared.reader.expect(actor.name, 'written', text)
}

/** A finally refused request must never take effect. */
async function refused(actor: Actor): Promise<void> {
  const text = `${actor.name} publishes nowhere ${++actor.number}`
  await attempt(actor, text, 'publish', { user: actor.name, channel: 'nowhere', message: text })
}

async function login(actor: Actor, user: string): Promise<Operation['result']> {
  const result = await attempt(actor, user, 'login', { user })
  if (result !== 'ok') return result
  actor.shared.logins++
  actor.shared.reader.expect(actor.name, 'user', user)
  return result
}

async function create(actor: Actor, channel: string): Promise<Operation['result']> {
  const result = await attempt(actor, channel, 'channel', { channel })
  if (result === 'ok') actor.shared.reader.expect(actor.name, 'channel', channel)
  return result
}

/** Several clients create the same channel at about the same time. At most one may be told that it succeeded. */
async function contest(actor: Actor): Promise<void> {
  const { contested, prefix } = actor.shared
  const text = `${prefix}contested-${Math.floor(contested.length / CONTESTANTS) + 1}`
  const operation = begin(actor, text)
  contested.push(operation)
  await settle(actor, operation, 'channel', { channel: text })
}

async function attempt(actor: Actor, text: string, service: string, data: Data): Promise<Operation['result']> {
  const operation = begin(actor, text)
  actor.shared.operations.push(operation)
  return settle(actor, operation, service, data)
}

const begin = ({ name }: Actor, text: string): Operation => ({
  client: name,
  text,
  invokedAt: performance.now(),
  answeredAt: null,
  result: 'unknown' as const,
  error: '',
})

/** Sends the request and records the answer. Without an answer, or after a retriable error, the outcome is unknown. */
async function settle(actor: Actor, operation: Operation, service: string, data: Data): Promise<Operation['result']> {
  try {
    const reply = await actor.ask(service, data)
    operation.answeredAt = performance.now()
    if (reply.status !== 'erro') {
      operation.result = 'ok'
      actor.okayed++
      actor.shared.okayed++
      noteGap(actor.shared)
    } else {
      operation.result = reply.retriable === true ? 'unknown' : 'refused'
      operation.error = `${reply.code}: ${reply.description}`
    }
  } catch (error) {
    operation.error = String(error)
  }
  return operation.result
}

function noteGap(shared: Shared): void {
  const now = performance.now()
  shared.longestGapMs = Math.max(shared.longestGapMs, now - shared.lastOkAt)
  shared.lastOkAt = now
}

/** Combines all attempts at one contested name into one operation: one client succeeded, none did, or it is unknown. */
function claims(contested: readonly Operation[], violations: string[]): Operation[] {
  const byName = new Map<string, Operation[]>()
  for (const one of contested) byName.set(one.text, [...(byName.get(one.text) ?? []), one])
  return [...byName].map(([text, attempts]): Operation => {
    const winners = attempts.filter(({ result }) => result === 'ok')
    const wrong = `${text} was given to ${winners.map(({ client }) => client).join(' and ')}`
    if (winners.length > 1 && !violations.includes(wrong)) violations.push(wrong)
    const known = winners[0] ?? attempts.find(({ result }) => result === 'unknown') ?? attempts[0]!
    // The attempts overlap, so the operation is not part of any client's order.
    return { ...known, client: text }
  })
}
