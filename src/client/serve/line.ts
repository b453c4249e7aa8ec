/**
 * An RPC worker's connection to one broker. The worker gets its calls by sending `serve` requests, each of which the
 * broker answers with the next call. Each request has a number in its first frame, by which its reply is found. The
 * connection is restored after each break, and each connected period is a `Session`. When a session ends, the broker
 * gives that session's unanswered calls to other workers.
 */

import type { ClientCredentials } from '../../platform/net/credentials.ts'
import { dial } from '../../platform/net/zmtp/zmtp.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import type { Clock } from '../../protocol/lamport.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { decode, encodeExactly } from '../../protocol/msgpack/codec.ts'
import { scan } from '../../protocol/msgpack/scan.ts'
import { SERVE } from '../../protocol/served.ts'
import { CallError } from '../error.ts'

export type Reply = { data: Data; body: Buffer }

/** The time from one handshake until that connection ends. */
export type Session = {
  /** Aborted at its end. */
  signal: AbortSignal
  /**
   * Sends one `serve` request, without retries.
   * @returns null if the session ends before the reply
   * @throws {CallError} synchronously if the data cannot be sent
   */
  ask(data: Data): Promise<Reply | null>
}

export type LineOptions = {
  credentials: ClientCredentials | undefined
  clock: Clock
  onSession(session: Session): void
  onRefused(why: string): void
  /** Called with a call's token when no caller waits for that call any more. */
  onAbandoned(call: string): void
  /** Called with true when there has been no connection for two seconds, and with false when there is one again. */
  onAway(isAway: boolean): void
}

const EMPTY = Buffer.alloc(0)
const NUMBER_BYTES = 4
const AWAY_MS = 2000
const UNREADABLE: Data = { status: 'erro', description: 'the reply is not an envelope' }

export function openLine(url: string, options: LineOptions): { close(): void } {
  const { credentials, clock, onSession, onRefused, onAway } = options
  const replyResolvers = new Map<number, (reply: Reply | null) => void>()
  let ending = new AbortController()
  let lastNumber = 0
  let isAway = false
  const awayTimer = setTimeout(() => {
    isAway = !connection.isOpen
    if (isAway) onAway(true)
  }, AWAY_MS)

  const ask = (signal: AbortSignal, data: Data): Promise<Reply | null> => {
    if (signal.aborted) return Promise.resolve(null)
    const body = encodeServe({ timestamp: Date.now(), clock: clock.tick(), ...data })
    const number = Buffer.allocUnsafe(NUMBER_BYTES)
    lastNumber = (lastNumber + 1) >>> 0
    number.writeUInt32BE(lastNumber)
    connection.send([number, EMPTY, body])
    return new Promise((resolve) => replyResolvers.set(lastNumber, resolve))
  }
  const endSession = (): void => {
    ending.abort(new CallError('unavailable', 'the connection to the broker has ended', true))
    for (const resolve of replyResolvers.values()) resolve(null)
    replyResolvers.clear()
  }
  const connection = dial(url, {
    port: 'clients',
    credentials,
    heartbeats: true,
    onOpen() {
      if (isAway) onAway(false)
      isAway = false
      ending = new AbortController()
      const { signal } = ending
      onSession({ signal, ask: (data) => ask(signal, data) })
    },
    onLost() {
      awayTimer.refresh()
      endSession()
    },
    onRefused,
    onMessage([frame, , body]) {
      if (body === undefined || frame!.length !== NUMBER_BYTES) return
      const number = frame!.readUInt32BE(0)
      const data = dataOf(body)
      clock.merge(data.clock)
      // This is deferred, because a worker that was paused may read a call and this notice together, and must begin the
      // call first.
      if (typeof data.abandoned === 'string') return void setImmediate(options.onAbandoned, data.abandoned)
      replyResolvers.get(number)?.({ data, body })
      replyResolvers.delete(number)
    },
  })
  return {
    close() {
      endSession()
      connection.close()
      clearTimeout(awayTimer)
    },
  }
}

/**
 * Encodes and checks a request. One that is too large would end the connection, and a malformed one would leave the
 * caller waiting.
 */
function encodeServe(data: Data): Buffer {
  let body: Buffer
  try {
    body = encodeExactly({ service: SERVE, data })
  } catch (error) {
    throw new CallError('bad_request', error instanceof Error ? error.message : String(error), false)
  }
  const problem = scan(body)
  if (problem === null) return body
  throw new CallError(body.length > LIMITS.frameBytes ? 'too_large' : 'bad_request', problem, false)
}

function dataOf(body: Buffer): Data {
  try {
    const reply = decode(body)
    return isMap(reply) && isMap(reply.data) ? reply.data : UNREADABLE
  } catch {
    return UNREADABLE
  }
}
