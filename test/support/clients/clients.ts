/** Two kinds of clients that write one message after the other, and record the outcome of each. */
import { Request } from 'zeromq'
import { CallError, type Client, type Data } from '../../../src/client/client.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { waitFor } from '../wait.ts'
import type { Operation } from './history.ts'
import { atFullSpeed, nextTurn } from './pace.ts'

/** Sends a request. @returns the data of its reply, also of an error. @throws if there is no reply */
export type Ask = (service: string, data: Data) => Promise<Data>
export type PlainClient = { ask: Ask; close(): void }

/**
 * The client of the course: a REQ socket, one frame, no id, timestamps in whole seconds, no retries. A REQ socket that got no
 * reply cannot send again, so the next request then opens a new socket.
 */
export function plainClient(url: string, timeoutMs = 20_000): PlainClient {
  const open = (): Request => {
    const socket = new Request({ linger: 0, receiveTimeout: timeoutMs, sendTimeout: timeoutMs })
    socket.connect(url)
    return socket
  }
  let socket = open()
  let clock = 0
  return {
    async ask(service, data) {
      if (socket.closed) socket = open()
      clock++
      try {
        await socket.send(encode({ service, data: { ...data, timestamp: Math.floor(Date.now() / 1000), clock } }))
        const [body] = await socket.receive()
        const reply = decode(body!) as { data: Data }
        clock = Math.max(clock, Number(reply.data.clock))
        return reply.data
      } catch (error) {
        socket.close()
        throw error
      }
    },
    close: () => socket.close(),
  }
}

/**
 * Repeats a request while its answer is stale, or is a refusal that is not certain and so has had no effect. A server
 * gives such answers as soon as another one is a quarter of a second late.
 */
export async function untilCertain<Reply>(ask: () => Promise<Reply>): Promise<Reply> {
  const certain = async (): Promise<[Reply] | false> => {
    const reply = await ask()
    const { stale, reason } = reply as Data
    return stale !== true && reason !== 'uncertain' && [reply]
  }
  return (await waitFor(certain, 'an answer that is certain', WAIT_TIMEOUT_MS))[0]
}

/** Longer than any restart takes, even on a busy machine. */
const WAIT_TIMEOUT_MS = 60_000

/** The same for the client library, which repeats a request with the same id until its deadline. */
export function retrying(client: Client): Ask {
  return async (service, data) => {
    try {
      return await client.call(service, data, { deadlineMs: WAIT_TIMEOUT_MS })
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (error.code === 'timeout') throw error
      const { code, description, retriable } = error
      return { status: 'erro', code, description, retriable }
    }
  }
}

export type Writer = {
  /** All finished operations so far. */
  operations: Operation[]
  answered(): number
  /** Resolves when `count` more requests have been answered OK. */
  more(count: number): Promise<void>
  /** The longest time until an answer, ms. */
  longestWait(): number
  /** Resolves after the current request. Rejects if the client failed without an answer to a request. */
  stop(): Promise<void>
}

export type WriterOptions = {
  ask: Ask
  user: string
  channel: string
  /** Sends direct messages to this user instead of publishing. */
  to?: string
  /**
   * Requests through one broker are ordered in real time as long as it lives. Writers with the same value here are checked for
   * that; by default each writer is on its own.
   */
  orderedWith?: string
}

/** Publishes messages one after the other, each with a unique text, until it is stopped. pace.ts says how fast. */
export function startWriter({ ask, user, channel, to, orderedWith = user }: WriterOptions): Writer {
  const operations: Operation[] = []
  let stopping = false
  let failure: unknown = null
  let okay = 0
  const write = async (number: number): Promise<void> => {
    const text = `${user} says ${number}`
    const invokedAt = performance.now()
    const note = (result: Operation['result'], answeredAt: number | null, error = ''): void => {
      operations.push({ client: orderedWith, text, invokedAt, answeredAt, result, error })
    }
    let reply: Data
    try {
      reply =
        to === undefined
          ? await ask('publish', { user, channel, message: text })
          : await ask('message', { src: user, dst: to, message: text })
    } catch (error) {
      note('unknown', null, String(error))
      throw error
    }
    if (reply.status !== 'erro') okay++
    const result = reply.status !== 'erro' ? 'ok' : reply.retriable === true ? 'unknown' : 'refused'
    note(result, performance.now(), result === 'ok' ? '' : `${reply.code}: ${reply.description}`)
  }
  const run = async (): Promise<void> => {
    for (let number = 1; !stopping; number++) {
      await write(number)
      await nextTurn()
    }
  }
  const running = run().catch((error) => {
    failure = error
  })
  return {
    operations,
    answered: () => okay,
    async more(count) {
      const goal = okay + count
      const what = (): string => `${goal} answers to ${user}, has ${okay}; last: ${JSON.stringify(operations.at(-1))}`
      await atFullSpeed(waitFor(() => failure !== null || okay >= goal, what))
      if (failure !== null) throw failure
    },
    longestWait: () => Math.round(Math.max(0, ...operations.map((one) => (one.answeredAt ?? 0) - one.invokedAt))),
    async stop() {
      stopping = true
      await running
      if (failure !== null) throw failure
    },
  }
}

/** Logs users in and creates a channel; either may exist already. */
export async function prepareChat(ask: Ask, channel: string, users: readonly string[]): Promise<void> {
  for (const user of users) await callUntilAnswered(() => ask('login', { user }))
  await callUntilAnswered(() => ask('channel', { channel, user: users[0]! }))
}

async function callUntilAnswered(attempt: () => Promise<Data>): Promise<void> {
  const reply = await waitFor(async () => {
    const data = await attempt()
    return data.retriable === true ? null : data
  }, 'an answer that is not "try again"')
  if (reply.status === 'erro' && reply.code !== 'already_exists') throw new Error(`${reply.code}: ${reply.description}`)
}
