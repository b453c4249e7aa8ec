/**
 * The workers and calls of one name. Pure: time is an argument.
 *
 * - Q12: a call goes to a second worker only after the connection of the first has closed. So a call stays with its
 *   worker when its callers have been given up, and a retry with the same id joins it there.
 * - Every caller is answered once, after GIVE_UP_MS at the latest. So is every poll, by its own time.
 * - A call is given to at most MAX_DEATHS workers, however often its caller repeats it.
 * - A worker that has asked for it is told once when a call has had no caller for ABANDON_MS. It still holds the call.
 */
import { fitBudget } from '../../platform/base/budgets.ts'
import { noWorkerFor, type Refusal, refuse } from '../../protocol/errors.ts'
import { ID_REUSED } from '../../protocol/fingerprint.ts'
import { SERVED_LIMITS } from '../../protocol/served.ts'
import { GIVE_UP_MS } from '../dispatch.ts'
import { type Memory, REMEMBER_MS, type Remembered } from './memory.ts'

export const MAX_DEATHS = 3
/** This is longer than the libraries pause before a retry. */
const ABANDON_MS = 5000
/** Limits for all names together. One name may use half of the callers and of the bytes. */
export const MAX_CALLERS = 20_000
export const MAX_POLLS = 10_000

/** What all names of a broker share. */
export type Shared = {
  memory: Memory
  /** Callers and polls that wait, and the size of the calls' requests. */
  callers: number
  polls: number
  bytes: number
  /** A text that no other call of any broker has. */
  nextToken(): string
  /** The data of an error reply. */
  encodeRefusal(refusal: Refusal): Buffer
}

/** A call as its worker gets it. */
export type Handed = { token: string; id: string | null; request: Buffer }

/** One request of a client. @param key equal for the retries of a request; null if it has no id */
export type ServedRequest = {
  key: string | null
  fingerprint: number
  id: string | null
  request: Buffer
  settle(reply: Buffer): void
}

/** A `serve` that waits for a call. It gets null if its time is over. */
export type Poll = {
  id: string | null
  until: number
  settle(call: Handed | null): void
  onAbandoned?: ((token: string) => void) | undefined
}

type Caller = { call: Call; since: number; settle: ServedRequest['settle'] }

type Call = {
  token: string
  key: string | null
  fingerprint: number
  id: string | null
  /** Null while no caller waits: a worker that never answers must not use up the broker's memory. */
  request: Buffer | null
  callers: Set<Caller>
  /** These two are those of the poll that has got it. */
  pollId: string | null
  onAbandoned?: Poll['onAbandoned']
  /** How many workers have closed their connection while they had it. */
  deaths: number
}

/** `held` has the calls that the worker has not answered yet, by their tokens. */
type Worker = { polls: Poll[]; held: Map<string, Call>; isLeaving: boolean }

export class Pool<Connection> {
  readonly #name: string
  readonly #shared: Shared
  readonly #workers = new Map<Connection, Worker>()
  /** The workers with a poll. They take turns. */
  readonly #ready = new Set<Worker>()
  /** The calls without a worker, in order. Those whose worker was lost go first. */
  readonly #waiting = new Set<Call>()
  readonly #orphans = new Set<Call>()
  readonly #byKey = new Map<string, Call>()
  /** In order of arrival. */
  readonly #callers = new Set<Caller>()
  /** The running calls without a caller, and since when, in that order. */
  readonly #unwanted = new Map<Call, number>()
  #bytes = 0
  #rememberedUntil = Number.NEGATIVE_INFINITY

  constructor(name: string, shared: Shared) {
    this.#name = name
    this.#shared = shared
  }

  /** The number of connections that take calls. */
  get workers(): number {
    let count = 0
    for (const { isLeaving } of this.#workers.values()) if (!isLeaving) count++
    return count
  }

  has(connection: Connection): boolean {
    return this.#workers.has(connection)
  }

  isWorking(connection: Connection): boolean {
    return this.#workers.get(connection)?.isLeaving === false
  }

  /** Whether there is nothing left of it: no worker, no caller, and no reply for a retry. */
  isUnused(now: number): boolean {
    return this.#workers.size === 0 && this.#callers.size === 0 && now >= this.#rememberedUntil
  }

  call({ key, fingerprint, id, request, settle }: ServedRequest, now: number): void {
    const before = key === null ? undefined : this.#shared.memory.get(key)
    let call = key === null ? undefined : this.#byKey.get(key)
    const first = call ?? before
    if (first !== undefined && first.fingerprint !== fingerprint) return settle(this.#shared.encodeRefusal(ID_REUSED))
    if (before?.reply) return settle(before.reply)
    const hindrance = this.#whyNot(call, request)
    if (hindrance !== null) {
      if (before !== undefined) this.#remember(key, before, now)
      return settle(this.#shared.encodeRefusal(hindrance))
    }
    if (call === undefined) {
      const deaths = before?.deaths ?? 0
      const token = this.#shared.nextToken()
      call = { token, key, fingerprint, id, request: null, callers: new Set(), pollId: null, deaths }
      if (key !== null) this.#byKey.set(key, call)
      ;(deaths > 0 ? this.#orphans : this.#waiting).add(call)
    }
    if (call.request === null) this.#keep(call, request)
    const caller: Caller = { call, since: now, settle }
    this.#unwanted.delete(call)
    call.callers.add(caller)
    this.#callers.add(caller)
    this.#shared.callers++
    this.#handOut()
  }

  #whyNot(running: Call | undefined, request: Buffer): Refusal | null {
    if (running === undefined && this.#ready.size === 0 && this.workers === 0) return noWorkerFor(this.#name)
    const { callers, bytes } = this.#shared
    const more = running?.request ? 0 : request.length
    const hasRoom =
      callers < MAX_CALLERS &&
      this.#callers.size < MAX_CALLERS / 2 &&
      bytes + more <= fitBudget('rpcCalls') &&
      this.#bytes + more <= fitBudget('rpcCalls') / 2
    if (hasRoom) return null
    return refuse('unavailable', `too many calls are waiting for the workers of ${this.#name}`, 'overloaded')
  }

  /** Makes a connection a worker, if it is none yet. */
  join(connection: Connection): void {
    if (!this.has(connection)) this.#workers.set(connection, { polls: [], held: new Map(), isLeaving: false })
  }

  /**
   * Takes a worker's reply. It is ignored if this connection does not hold the call.
   * @param isFinal whether a retry gets this reply too, instead of running again
   */
  finish(connection: Connection, token: string, reply: Buffer, isFinal: boolean, now: number): void {
    const { held } = this.#workers.get(connection)!
    const call = held.get(token)
    if (call === undefined) return
    held.delete(token)
    this.#end(call, reply, isFinal, now)
    this.#handOut()
  }

  /** Lets a worker wait for a call. @returns why it may not, or null */
  poll(connection: Connection, poll: Poll, now: number): Refusal | null {
    const worker = this.#workers.get(connection)!
    worker.isLeaving = false
    if (poll.id !== null && this.#repeat(worker, poll)) return null
    if (worker.held.size + worker.polls.length >= SERVED_LIMITS.callsOfWorker)
      return refuse('too_large', `a connection may have or ask for ${SERVED_LIMITS.callsOfWorker} calls; answer some`)
    if (this.#shared.polls >= MAX_POLLS)
      return refuse('unavailable', 'too many workers are waiting at this broker', 'overloaded')
    worker.polls.push(poll)
    this.#shared.polls++
    this.#ready.add(worker)
    this.#handOut()
    if (poll.until <= now) this.#endPolls(worker, (one) => one === poll)
    return null
  }

  /** A poll with the id of an earlier one takes its place, or gets its call. @returns whether it has got a call */
  #repeat(worker: Worker, poll: Poll): boolean {
    this.#removePolls(worker, ({ id }) => id === poll.id)
    for (const call of worker.held.values()) {
      if (call.pollId !== poll.id || call.request === null) continue
      call.onAbandoned = poll.onAbandoned
      poll.settle({ token: call.token, id: call.id, request: call.request })
      return true
    }
    return false
  }

  /** The worker takes no further calls. It may still answer those that it holds. */
  leave(connection: Connection): void {
    const worker = this.#workers.get(connection)!
    worker.isLeaving = true
    this.#endPolls(worker, () => true)
  }

  closed(connection: Connection, now: number): void {
    const worker = this.#workers.get(connection)
    if (worker === undefined) return
    this.#workers.delete(connection)
    this.#removePolls(worker, () => true)
    for (const call of worker.held.values()) {
      if (++call.deaths >= MAX_DEATHS) {
        const why = `${MAX_DEATHS} workers of ${this.#name} ended while they had this call; it may be what ends them`
        this.#end(call, this.#shared.encodeRefusal(refuse('internal', why)), true, now)
      } else if (call.callers.size === 0) this.#forget(call, null, now)
      else this.#orphans.add(call)
    }
    this.#handOut()
  }

  /** Answers the callers and polls whose time is over. */
  sweep(now: number): void {
    for (const caller of this.#callers) {
      if (now - caller.since < GIVE_UP_MS) break
      const { call } = caller
      const isRunning = !this.#waiting.has(call) && !this.#orphans.has(call)
      this.#answer(caller, this.#shared.encodeRefusal(this.#whyLate(isRunning)))
      if (call.callers.size > 0) continue
      if (isRunning) {
        this.#keep(call, null)
        this.#unwanted.set(call, now)
      } else this.#forget(call, null, now)
    }
    for (const [call, since] of this.#unwanted) {
      if (now - since < ABANDON_MS) break
      this.#unwanted.delete(call)
      call.onAbandoned?.(call.token)
    }
    for (const worker of this.#ready) this.#endPolls(worker, ({ until }) => until <= now)
  }

  #handOut(): void {
    if (this.#ready.size === 0) return
    for (const call of this.#orphans) {
      for (const worker of this.#ready) {
        if (!mayShare(worker, call)) continue
        this.#orphans.delete(call)
        this.#give(worker, call)
        break
      }
    }
    for (const call of this.#waiting) {
      const [worker] = this.#ready
      if (worker === undefined) return
      this.#waiting.delete(call)
      this.#give(worker, call)
    }
  }

  #give(worker: Worker, call: Call): void {
    const poll = worker.polls.shift()!
    this.#shared.polls--
    this.#ready.delete(worker)
    if (worker.polls.length > 0) this.#ready.add(worker)
    worker.held.set(call.token, call)
    call.pollId = poll.id
    call.onAbandoned = poll.onAbandoned
    poll.settle({ token: call.token, id: call.id, request: call.request! })
  }

  #endPolls(worker: Worker, isOver: (poll: Poll) => boolean): void {
    for (const poll of this.#removePolls(worker, isOver)) poll.settle(null)
  }

  #removePolls(worker: Worker, isOver: (poll: Poll) => boolean): Poll[] {
    const over = worker.polls.filter(isOver)
    if (over.length === 0) return over
    worker.polls = worker.polls.filter((poll) => !isOver(poll))
    this.#shared.polls -= over.length
    if (worker.polls.length === 0) this.#ready.delete(worker)
    return over
  }

  #end(call: Call, reply: Buffer, isFinal: boolean, now: number): void {
    this.#forget(call, isFinal ? reply : null, now)
    for (const caller of call.callers) this.#answer(caller, reply)
  }

  #answer(caller: Caller, reply: Buffer): void {
    caller.call.callers.delete(caller)
    this.#callers.delete(caller)
    this.#shared.callers--
    caller.settle(reply)
  }

  #forget(call: Call, reply: Buffer | null, now: number): void {
    this.#waiting.delete(call)
    this.#orphans.delete(call)
    this.#unwanted.delete(call)
    this.#keep(call, null)
    if (call.key !== null) this.#byKey.delete(call.key)
    const { key, fingerprint, deaths } = call
    if (reply !== null || deaths > 0) this.#remember(key, { fingerprint, reply, deaths }, now)
  }

  #remember(key: string | null, remembered: Remembered, now: number): void {
    if (key === null) return
    this.#shared.memory.set(key, remembered, now)
    this.#rememberedUntil = now + REMEMBER_MS
  }

  #keep(call: Call, request: Buffer | null): void {
    const more = (request?.length ?? 0) - (call.request?.length ?? 0)
    this.#bytes += more
    this.#shared.bytes += more
    call.request = request
  }

  #whyLate(isRunning: boolean): Refusal {
    const slow = `a worker of ${this.#name} has the call, but has not replied within ${GIVE_UP_MS / 1000} s`
    if (isRunning) return refuse('unavailable', slow, 'call_running')
    if (this.workers === 0) return noWorkerFor(this.#name)
    return refuse('unavailable', `all workers of ${this.#name} are busy`, 'overloaded')
  }
}

/**
 * A call on its last attempt shares no worker with another call that has lost one. Otherwise a call that ends its
 * workers would take the others with it each time.
 */
function mayShare({ held }: Worker, call: Call): boolean {
  for (const { deaths } of held.values())
    if (deaths > 0 && Math.max(deaths, call.deaths) === MAX_DEATHS - 1) return false
  return true
}
