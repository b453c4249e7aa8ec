/** Connects the table of calls with the connections to the brokers and with timers. */
import type { Clock } from '../core/lamport.ts'
import { onAbort } from '../platform/base/waiting.ts'
import type { Credentials } from '../platform/keys/pair.ts'
import type { Complain } from '../platform/logger/complaints.ts'
import type { MessageLog } from '../platform/logger/message-log.ts'
import { firstClock, lastClock } from '../protocol/carried.ts'
import { type Data, isMap } from '../protocol/envelope.ts'
import type { ReadPayload } from '../protocol/payload/cut.ts'
import type { Call } from './call.ts'
import { CallTable } from './calls.ts'
import { CallError } from './error.ts'
import { connectBroker } from './link.ts'
import type { CallOptions } from './types.ts'
import { createUlids } from './ulid.ts'

export type Requests = {
  call(service: string, data: Data, options?: CallOptions): Promise<Data>
  /** Accepts no more calls, waits up to `graceMs` for those in flight, and closes the connections. */
  close(graceMs: number): Promise<void>
}

const DEADLINE_MS = 15_000
const SWEEP_MS = 50
/** The longest time that Node's timers support. A longer one would fire after 1 ms. */
const LONGEST_TIMER_MS = 2 ** 31 - 1
/** The most calls of one client that may wait for an answer. Further calls fail at once. */
const MAX_PENDING = 100_000
const TOO_MANY = `more than ${MAX_PENDING} calls wait for an answer`

export function createRequests(
  urls: readonly string[],
  credentials: Credentials | undefined,
  clock: Clock,
  complain: Complain,
  messages: MessageLog | null,
  readPayload: ReadPayload,
): Requests {
  const nextUlid = createUlids()
  const table = new CallTable({
    clock,
    brokers: urls.length,
    readPayload,
    transmit(broker, batch, body) {
      messages?.sent('client>broker', body, clock.now)
      links[broker]!.send(batch, body)
    },
    isConnected: () => links.some((link) => link.isConnected()),
    timestamp: () => Date.now(),
    random: Math.random,
    onFailover: (from, to) => complain('a broker is silent, trying another', { from: urls[from], to: urls[to] }),
  })
  const links = urls.map((url, broker) =>
    connectBroker(url, {
      credentials,
      onHandshake: (refusal) => noteHandshake(broker, refusal),
      isWanted: (batch) => table.isWanted(batch),
      onReply: (batch, body) => receive(broker, batch, body),
    }),
  )
  // A steady clock, so that deadlines do not move when the machine's clock is set.
  const now = (): number => performance.now()
  const schedule = createSchedule(table, now)

  const refusing = new Set<number>()
  /** If all brokers refuse the key, waiting for the deadline would only hide the reason. */
  function noteHandshake(broker: number, refusal: string | null): void {
    if (refusal === null) return void refusing.delete(broker)
    complain('a broker refused the connection', { broker: urls[broker], why: refusal })
    if (refusing.add(broker).size < urls.length) return
    table.abort(new CallError('key_refused', `${urls[broker]}: ${refusal}`, false))
    schedule.settled()
  }

  function receive(broker: number, batch: number, body: Buffer): void {
    let wrong: string | null
    // By Lamport's rule, the clock counts even if nobody waits for the reply any more.
    const carried = lastClock(body, 'clock') ?? firstClock(body)
    clock.merge(carried)
    messages?.received('broker>client', body, carried, clock.now)
    try {
      wrong = table.receive(broker, batch, body, now())
    } catch (error) {
      wrong = error instanceof Error ? error.message : String(error)
    }
    if (wrong !== null) complain('a reply could not be read', { broker: urls[broker], wrong })
    schedule.settled()
  }
  const add = (call: Call): void => {
    table.add(call)
    schedule.added()
  }
  let closed = false
  return {
    call(service, data, { id, deadlineMs = DEADLINE_MS, signal, alone = false, onRetry } = {}) {
      if (signal?.aborted) return Promise.reject(signal.reason)
      if (closed) return Promise.reject(new CallError('unavailable', 'the client is closed', false))
      if (table.pending >= MAX_PENDING) return Promise.reject(new CallError('unavailable', TOO_MANY, true))
      if (!isMap(data)) return Promise.reject(new CallError('bad_request', 'data must be a map', false))
      if (typeof deadlineMs !== 'number' || !(deadlineMs >= 0))
        return Promise.reject(new CallError('bad_request', 'deadlineMs must be a number of milliseconds', false))
      return new Promise((resolve, reject) => {
        // `timestamp` and `clock` are set on sending. They must come before the spread: after it, V8 creates a slow object
        // (1.5 µs instead of 0.07).
        const envelope = { service, id: id ?? nextUlid(Date.now()), data: { timestamp: 0, clock: 0, ...data } }
        const deadline = Math.min(now() + deadlineMs, Number.MAX_SAFE_INTEGER)
        const call: Call = {
          envelope,
          deadline,
          attempts: 0,
          batch: 0,
          settled: false,
          alone,
          hadNoRoom: false,
          error: null,
          why: undefined,
          onRetry,
          resolve,
          reject,
        }
        if (signal !== undefined) cancelWith(signal, call)
        add(call)
      })
    },
    async close(graceMs) {
      closed = true
      await schedule.idle(graceMs)
      for (const link of links) link.close()
    },
  }

  function cancelWith(signal: AbortSignal, call: Call): void {
    const { resolve, reject } = call
    const forget = onAbort(signal, () => {
      table.cancel(call, signal.reason)
      schedule.settled()
    })
    call.resolve = (data) => {
      forget()
      resolve(data)
    }
    call.reject = (reason) => {
      forget()
      reject(reason)
    }
  }
}

/** Decides when the table is flushed and swept. One timer serves all calls, because one for each would cost more. */
function createSchedule(table: CallTable, now: () => number) {
  let scheduled = false
  let sweeper: NodeJS.Timeout | null = null
  let onIdle = (): void => {}

  const settled = (): void => {
    if (table.pending === 0) onIdle()
  }
  const flush = (): void => {
    scheduled = false
    table.flush(now())
    settled()
  }
  const sweep = (): void => {
    table.sweep(now())
    settled()
    if (table.pending === 0) stop()
  }
  const stop = (): void => {
    if (sweeper !== null) clearInterval(sweeper)
    sweeper = null
  }
  return {
    settled,
    added(): void {
      // All calls made in this turn of the event loop are sent together.
      if (!scheduled) {
        scheduled = true
        setImmediate(flush)
      }
      sweeper ??= setInterval(sweep, SWEEP_MS)
    },
    /** Resolves when no call waits any more. Calls that still wait after `graceMs` are rejected. */
    async idle(graceMs: number): Promise<void> {
      if (table.pending === 0) return stop()
      const giveUp = (): void => {
        table.abort(new CallError('timeout', 'the client was closed before the reply came', true))
        settled()
      }
      const timer = setTimeout(giveUp, Math.min(graceMs, LONGEST_TIMER_MS))
      await new Promise<void>((resolve) => {
        onIdle = resolve
      })
      clearTimeout(timer)
      stop()
    },
  }
}
