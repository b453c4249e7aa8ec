/** A worker's own connection to one broker. The broker gives its calls to other workers when it closes. */

import type { Credentials } from '../../platform/keys/pair.ts'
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
   * Sends `serve`, once.
   * @returns null if the session has ended
   * @throws {CallError} at once if the data cannot be sent
   */
  ask(data: Data): Promise<Reply | null>
}

export type LineOptions = {
  credentials: Credentials | undefined
  clock: Clock
  onSession(session: Session): void
  onRefused(why: string): void
  /** Called when no caller waits for a call any more. */
  onAbandoned(call: string): void
  /** Called once whenever there has been no connection for a while, and with false when there is one again. */
  onAway(isAway: boolean): void
}

const EMPTY = Buffer.alloc(0)
const NUMBER_BYTES = 4
const AWAY_MS = 2000
const UNREADABLE: Data = { status: 'erro', description: 'the reply is not an envelope' }

export function openLine(url: string, options: LineOptions): { close(): void } {
  const { credentials, clock, onSession, onRefused, onAway } = options
  const waiting = new Map<number, (reply: Reply | null) => void>()
  let ending = new AbortController()
  let lastNumber = 0
  let isAway = false
  const absence = setTimeout(() => {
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
    return new Promise((resolve) => waiting.set(lastNumber, resolve))
  }
  const endSession = (): void => {
    ending.abort(new CallError('unavailable', 'the connection to the broker has ended', true))
    for (const resolve of waiting.values()) resolve(null)
    waiting.clear()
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
      absence.refresh()
      endSession()
    },
    onRefused,
    onMessage([frame, , body]) {
      if (body === undefined || frame!.length !== NUMBER_BYTES) return
      const number = frame!.readUInt32BE(0)
      const data = dataOf(body)
      clock.merge(data.clock)
      // A worker that was paused reads the call and this notice together, and must begin the call first.
      if (typeof data.abandoned === 'string') return void setImmediate(options.onAbandoned, data.abandoned)
      waiting.get(number)?.({ data, body })
      waiting.delete(number)
    },
  })
  return {
    close() {
      endSession()
      connection.close()
      clearTimeout(absence)
    },
  }
}

/** A frame that is too large would end the connection, and one that is malformed would leave a caller waiting. */
function encodeServe(data: Data): Buffer {
  let body: Buffer
  try {
    body = encodeExactly({ service: SERVE, data })
  } catch (error) {
    throw new CallError('bad_request', error instanceof Error ? error.message : String(error), false)
  }
  const wrong = scan(body)
  if (wrong === null) return body
  throw new CallError(body.length > LIMITS.frameBytes ? 'too_large' : 'bad_request', wrong, false)
}

function dataOf(body: Buffer): Data {
  try {
    const reply = decode(body)
    return isMap(reply) && isMap(reply.data) ? reply.data : UNREADABLE
  } catch {
    return UNREADABLE
  }
}
