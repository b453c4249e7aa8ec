/**
 * Implements `client.call`. It copies and checks a call's data, gives the call an id and a deadline, and adds it to the
 * `CallTable`, which batches and retries calls. This file connects that table to the outside: to one connection per
 * broker, to the timers that drive it, and to the callers' abort signals. Calls with large payloads are handed to
 * `LargeCalls`, which sends them in pieces.
 *
 * If nobody wants the answer to a take any more, its jobs are released. To *withdraw* a long poll is to make the broker
 * answer it at once.
 */

import { onAbort } from '../../platform/base/waiting.ts'
import type { MessageLog } from '../../platform/logger/message-log.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import type { ClientCredentials } from '../../platform/net/credentials.ts'
import type { Data } from '../../protocol/envelope.ts'
import type { Clock } from '../../protocol/lamport.ts'
import { firstClock, lastClock } from '../../protocol/msgpack/carried.ts'
import type { ReadPayload } from '../../protocol/msgpack/split-payloads.ts'
import { WITHDRAW } from '../../protocol/park.ts'
import { SHARED_NAMES } from '../../protocol/shared-names.ts'
import { CallError, keyRefused } from '../error.ts'
import type { Call, WaitOptions } from './call.ts'
import { CallTable, type CallTableOptions } from './calls.ts'
import { captureFields } from './fields.ts'
import { connectBroker } from './link.ts'
import { createUlids } from './ulid.ts'
import { LONGEST_TIMER_MS, releaseOf, waitOf } from './waits.ts'

export type { WaitOptions }

/** The hooks with which ../large takes over a call that has large payloads or results. */
export type LargeCalls = Required<Pick<CallTableOptions, 'afterReply' | 'afterTooLarge'>> & {
  /**
   * Refuses a payload that is too large, before it is copied.
   * @throws {CallError}
   */
  beforeCopy(service: string, data: Data): void
  /** @returns the reply if the request is sent with uploads, or null if it is to be sent as it is */
  beforeSending(request: Call['envelope'], options: WaitOptions): Promise<Data> | null
  transfers: { readonly isIdle: boolean; drain(graceMs: number): Promise<void> }
}

export type Requests = {
  call(service: string, data: Data, options?: WaitOptions): Promise<Data>
  /**
   * Hands the calls made so far to the kernel now, for a caller that is about to block the event loop. A connection has
   * one write under way at a time, so what follows an earlier write of the same event waits for the next tick.
   */
  flush(): void
  /** Calls that add messages, and are made from now on, are not sent before `ready` has settled. */
  holdMessages(ready: Promise<void>): void
  /** Whether there is a connection to any broker. */
  isConnected(): boolean
  /** Accepts no more calls, ends the long polls, gives the other calls `graceMs`, and disconnects. */
  close(graceMs: number): Promise<void>
}

export const DEADLINE_MS = 15_000
/** How often the table checks for lost and expired calls. */
const SWEEP_MS = 50
/** A sweep visits every call. If more than this many are pending, and all are long polls, most sweeps are skipped. */
const MANY_LONG_POLLS = 200
const SWEEP_ONE_IN = 8
const ADDS_MESSAGES: ReadonlySet<string> = new Set(['publish', 'message', 'enqueue'])
/** The most calls of one client that may wait for an answer. Further calls fail at once. */
export const MAX_PENDING = 100_000
export const tooManyError = (): CallError =>
  new CallError('unavailable', `more than ${MAX_PENDING} calls wait for an answer`, true, 'overloaded')
export const closedEarlyError = (): CallError =>
  new CallError('timeout', 'the client was closed before the reply came', true)
export const closedError = (): CallError => new CallError('unavailable', 'the client is closed', false)

/** What the calls and the subscriptions of one client have in common. */
export type Shared = {
  credentials: ClientCredentials | undefined
  onLoginNeeded?(): void
  clock: Clock
  warn: ThrottledWarn
  messages: MessageLog | null
  readPayload: ReadPayload
  keepsLarge: boolean
  /**
   * Whether its takes repeat those of another client. Their jobs are then never released here, since that one may run
   * them.
   */
  repeatsTakes?: boolean
}

export function createRequests<Large extends LargeCalls>(
  urls: readonly string[],
  shared: Shared,
  createLarge: (send: Requests['call'], shared: Shared) => Large,
): Requests & { large: Large } {
  const { credentials, clock, warn, messages, readPayload } = shared
  const nextUlid = createUlids()
  // A transfer's own requests bypass the check for `closed`, so that the transfer can end while the client closes.
  const large = createLarge(
    (service, data, options) => start(service, data, { ...options, isCopy: true, keepsLarge: true }),
    shared,
  )
  const table = new CallTable({
    afterReply: large.afterReply,
    afterTooLarge: large.afterTooLarge,
    clock,
    brokers: urls.length,
    readPayload,
    transmit(broker, batch, body) {
      messages?.sent('client>broker', body, clock.now)
      links[broker]!.send(batch, body)
    },
    withdraw(broker, batch) {
      if (links[broker]!.isConnected()) links[broker]!.send(batch, WITHDRAW)
    },
    isConnected: (broker) => links.some((link, index) => (broker ?? index) === index && link.isConnected()),
    timestamp: () => Date.now(),
    random: Math.random,
    onLateTake: releaseJobs,
    onFailover: (from, to) => warn('a broker is silent, trying another', { from: urls[from], to: urls[to] }),
  })
  const links = urls.map((url, broker) =>
    connectBroker(url, {
      credentials,
      onLoginNeeded: shared.onLoginNeeded,
      onHandshake: (refusal) => noteHandshake(broker, refusal),
      onLost: () => table.connectionLost(broker),
      isWanted: (batch) => table.isWanted(batch),
      onReply: (batch, body) => receive(broker, batch, body),
    }),
  )
  // A steady clock, so that deadlines do not move when the machine's clock is set.
  const now = (): number => performance.now()
  const schedule = createSchedule(table, now)

  const refusingBrokers = new Set<number>()
  /**
   * If all brokers refuse the key, all calls fail at once, because waiting for their deadline would hide the reason.
   */
  function noteHandshake(broker: number, refusal: string | null): void {
    if (refusal === null) return void refusingBrokers.delete(broker)
    warn('a broker refused the connection', { broker: urls[broker], why: refusal })
    if (refusingBrokers.add(broker).size < urls.length) return
    table.abort(keyRefused(urls[broker]!, refusal))
    schedule.settled()
  }

  function receive(broker: number, batch: number, body: Buffer): void {
    let problem: string | null
    // The Lamport clock must advance with every message, even if nobody waits for this reply any more.
    const carriedClock = lastClock(body, 'clock') ?? firstClock(body)
    clock.merge(carriedClock)
    messages?.received('broker>client', body, carriedClock, clock.now)
    try {
      problem = table.receive(broker, batch, body, now())
    } catch (error) {
      problem = error instanceof Error ? error.message : String(error)
    }
    if (problem !== null) warn('a reply could not be read', { broker: urls[broker], wrong: problem })
    schedule.settled()
  }
  let closed = false
  /** Settles when all promises that `holdMessages` has got so far have settled. */
  let hold: Promise<void> | null = null
  return {
    large,
    holdMessages(ready) {
      const own = Promise.allSettled([hold, ready]).then(() => {
        if (hold === own) hold = null
      })
      hold = own
    },
    call(service, data, options) {
      if (options?.signal?.aborted) return Promise.reject(options.signal.reason)
      return closed ? Promise.reject(closedError()) : start(service, data, options)
    },
    flush() {
      table.flush(now())
      for (const link of links) link.flush()
      schedule.settled()
    },
    isConnected: () => links.some((link) => link.isConnected()),
    async close(graceMs) {
      closed = true
      for (const call of [...table.waiting]) abandon(call, closedError())
      const until = now() + graceMs
      // This repeats, because the transfer of a large value makes calls, and the answer to a call may begin a transfer.
      do {
        if (!large.transfers.isIdle) await large.transfers.drain(Math.max(0, until - now()))
        await schedule.idle(Math.max(0, until - now()))
      } while (!large.transfers.isIdle || table.pending > 0)
      for (const link of links) link.close()
    },
  }

  function start(service: string, given: Data, options: WaitOptions = {}): Promise<Data> {
    const { id, deadlineMs = DEADLINE_MS, signal, endPoll, alone = false, onRetry } = options
    const data = options.isCopy ? { timestamp: 0, clock: 0, ...given } : captureFields(service, given, large.beforeCopy)
    if (data instanceof CallError) return Promise.reject(data)
    const waitMs = waitOf(service, data)
    // Long polls (`table.waiting`) and other calls each have the limit to themselves, so neither starves the other.
    if ((waitMs > 0 ? table.waiting.size : table.pending - table.waiting.size) >= MAX_PENDING)
      return Promise.reject(tooManyError())
    if (typeof deadlineMs !== 'number' || !(deadlineMs >= 0))
      return Promise.reject(new CallError('bad_request', 'deadlineMs must be a number of milliseconds', false))
    return new Promise((resolve, reject) => {
      const envelope: Call['envelope'] = { service, id: id ?? nextUlid(Date.now()), data }
      // A user's RPC worker may have the name of one of these services. `builtin` selects the cluster's own service.
      if (options.builtIn && SHARED_NAMES.has(service)) envelope.builtin = true
      const uploaded = large.beforeSending(envelope, options)
      if (uploaded !== null) return resolve(uploaded)
      const waitUntil = now() + waitMs
      const call: Call = {
        envelope,
        deadline: Math.min(waitUntil + deadlineMs, Number.MAX_SAFE_INTEGER),
        attempts: 0,
        batch: 0,
        settled: false,
        alone: alone || waitMs > 0,
        wasTooLargeInBatch: false,
        error: null,
        refusal: undefined,
        waitUntil: waitMs > 0 ? waitUntil : undefined,
        onRetry,
        options,
        resolve,
        reject,
      }
      if (hold !== null && ADDS_MESSAGES.has(service)) {
        call.isHeld = true
        void hold.then(() => {
          call.isHeld = false
          if (!call.settled) schedule.added()
        })
      }
      table.add(call)
      schedule.added()
      if (signal !== undefined) whilePending(call, signal, () => abandon(call, signal.reason))
      if (endPoll !== undefined) whilePending(call, endPoll, () => table.withdraw(call, now()))
    })
  }

  /**
   * Rejects a call. A take stays in the table until its answer has come, so that any jobs in that answer are released.
   */
  function abandon(call: Call, reason: unknown): void {
    if (call.waitUntil === undefined) return table.cancel(call, reason)
    const { service, data } = call.envelope
    call.reject(reason)
    call.onRetry = undefined
    call.options = { keepsLarge: true }
    call.resolve = (reply) => releaseJobs(data, reply as Data)
    table.withdraw(call, now())
    if (service !== 'queue.take') table.cancel(call, reason)
  }

  function releaseJobs(take: Data, reply: Data): void {
    const release = shared.repeatsTakes ? null : releaseOf(take, reply)
    // If this fails, the jobs come back when the lease ends.
    if (release !== null) start('queue.finish', release).catch(() => {})
  }

  /** Calls the listener if the signal is aborted before the call has ended. */
  function whilePending(call: Call, signal: AbortSignal, listener: () => void): void {
    const { resolve, reject } = call
    const forget = onAbort(signal, () => {
      listener()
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

/**
 * Decides when the table sends its new calls (`flush`) and checks for lost ones (`sweep`). One timer serves all calls,
 * because a timer for each would cost more.
 */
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
  let sweeps = 0
  const sweep = (): void => {
    const hasOnlyLongPolls = table.pending === table.waiting.size
    if (hasOnlyLongPolls && table.pending > MANY_LONG_POLLS && ++sweeps % SWEEP_ONE_IN !== 0) return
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
        table.abort(closedEarlyError())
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
