/**
 * Acts for the workers of one client while their thread is blocked, through a connection that it opens at the first
 * need.
 *
 * - A worker extends a lease after a third of its time. If half has passed, this class extends it.
 * - A take that was sent before the block may lease jobs, whose reply nobody reads. This class repeats the take with
 *   the same id, which gives the same answer. If the worker has not read its own answer after half of the lease, this
 *   class releases the jobs, so that they lose no attempt, and the worker does not begin them. For a
 *   finish that takes jobs, it sends a take with `of_finish`, so it needs no copy of the outcomes.
 */
import { pause } from '../../../platform/base/waiting.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { createClock } from '../../../protocol/lamport.ts'
import { createRequests, type Requests } from '../../calls/requests.ts'
import { releaseOf } from '../../calls/waits.ts'
import { createLargeCalls } from '../../large/calls.ts'
import type { Connection, KeptLease, Message } from './messages.ts'

type Lease = KeptLease & {
  /** Infinity while an extension is under way. */
  dueAt: number
  /** When the extension that is under way was sent. */
  askedAt: number | null
  /** Set once this class has extended the lease. Aborted when the worker attends to the lease again. */
  extending: AbortController | null
}

type Take = {
  request: Data
  /** When the wait of the worker's own request is over. */
  waitsUntil: number
  /** Made for the first repetition. Aborted when the worker has read its answer, whose lease is then in `lease`. */
  read: AbortController | null
  lease: number | null
  /** Set while the take is repeated. Aborting it ends the wait of that request. */
  repeating: AbortController | null
  wasRepeated: boolean
}

/** How long the last releases may take. */
const CLOSE_MS = 1000
/** The pause before a take that has got no jobs is repeated again. */
const REPEAT_PAUSE_MS = 250

export class StandIn {
  readonly #connection: Connection
  readonly #announceRelease: () => void
  readonly #leases = new Map<number, Lease>()
  readonly #takes = new Map<string, Take>()
  #requests: Requests | null = null
  #calls = 0

  /** @param announceRelease after this, the worker begins no job of a take unless its `read` is aborted */
  constructor(connection: Connection, announceRelease: () => void) {
    this.#connection = connection
    this.#announceRelease = announceRelease
  }

  get isBusy(): boolean {
    return this.#calls > 0
  }

  /** Whether a worker is late with the extension of a lease. */
  get hasExtended(): boolean {
    return [...this.#leases.values()].some(({ extending }) => extending !== null)
  }

  /** @param since the message was sent after this time */
  note(message: Exclude<Message, ['connect', ...unknown[]]>, since: number): void {
    const now = performance.now()
    switch (message[0]) {
      case 'keep': {
        const [, , lease, sentAt] = message
        // The machine's clock may have been set, and a test may have replaced it.
        const endsAt = Math.max(since, now - Math.max(0, Date.now() - sentAt)) + lease.leftMs
        this.#forget(lease.lease)
        this.#leases.set(lease.lease, { ...lease, dueAt: endsAt - lease.leaseMs / 2, askedAt: null, extending: null })
        return
      }
      case 'forget':
        return this.#forget(message[2])
      case 'take': {
        const [, , id, request] = message
        const waitsUntil = now + (request.wait_ms as number)
        const known = this.#takes.get(id) ?? { read: null, lease: null, repeating: null }
        this.#takes.set(id, Object.assign(known, { request, waitsUntil, wasRepeated: false }))
        return
      }
      case 'taken': {
        const [, , id, lease] = message
        const take = this.#takes.get(id)
        this.#takes.delete(id)
        if (take === undefined) return
        take.lease = lease
        take.read?.abort()
        take.repeating?.abort()
        return
      }
      case 'disconnect':
        void this.#requests?.close(CLOSE_MS)
    }
  }

  /** @returns when the next extension is due */
  extendLeases(now: number): number {
    let next = Number.POSITIVE_INFINITY
    for (const lease of this.#leases.values()) {
      if (lease.dueAt <= now) void this.#extend(lease, now)
      next = Math.min(next, lease.dueAt)
    }
    return next
  }

  /** After an outage, a take that overtakes an extension would make the servers end that lease. So takes wait for it. */
  followTakes(isBlocked: boolean, now: number): void {
    const extended = [...this.#leases.values()].filter(({ askedAt }) => askedAt !== null)
    const isOverdue = extended.some(({ askedAt, leaseMs }) => now - askedAt! > leaseMs / 4)
    for (const [id, take] of this.#takes) {
      const isDue = take.repeating === null && (!take.wasRepeated || now < take.waitsUntil)
      if (!isBlocked || isOverdue) take.repeating?.abort()
      else if (isDue && extended.length === 0) void this.#repeat(id, take, now)
    }
  }

  #forget(number: number): void {
    this.#leases.get(number)?.extending?.abort()
    this.#leases.delete(number)
  }

  async #extend(kept: Lease, now: number): Promise<void> {
    const { queue, lease, deadline } = kept
    kept.dueAt = Number.POSITIVE_INFINITY
    kept.askedAt = now
    kept.extending ??= new AbortController()
    try {
      const reply = await this.#call('queue.extend', { queue, lease }, { signal: kept.extending.signal })
      kept.leaseMs = (reply.lease_ms as number | null) ?? kept.leaseMs
      if ((reply.until as number) >= deadline) return
    } catch (refusal) {
      // The worker learns of a refusal from its own next extension. An internal error does not end the lease.
      if ((refusal as { code?: unknown }).code !== 'internal') return
    } finally {
      kept.askedAt = null
    }
    kept.dueAt = now + kept.leaseMs / 3
  }

  async #repeat(id: string, take: Take, now: number): Promise<void> {
    take.read ??= new AbortController()
    take.repeating = new AbortController()
    take.wasRepeated = true
    const request = { ...take.request, wait_ms: Math.max(1, Math.round(take.waitsUntil - now)) }
    const reply = await this.#call('queue.take', request, { id, endPoll: take.repeating.signal }).catch(() => null)
    const release = reply && releaseOf(request, reply)
    if (release === null) {
      // The worker's own request may still get jobs, until its wait is over.
      await pause(REPEAT_PAUSE_MS, take.read.signal)
      take.repeating = null
      return
    }
    await pause(((reply!.until as number) - (reply!.timestamp as number)) / 2, take.read.signal)
    if (!take.read.signal.aborted) this.#announceRelease()
    // If this fails, the jobs come back when the lease ends.
    if (take.lease !== reply!.lease) await this.#call('queue.finish', release).catch(() => {})
  }

  async #call(service: string, data: Data, options: Parameters<Requests['call']>[2] = {}): Promise<Data> {
    this.#requests ??= connect(this.#connection)
    this.#calls++
    try {
      return await this.#requests.call(service, data, { deadlineMs: Number.POSITIVE_INFINITY, ...options })
    } finally {
      this.#calls--
    }
  }
}

function connect({ brokers, credentials }: Connection): Requests {
  // A Buffer arrives in another thread as a plain Uint8Array.
  const fields = Object.entries(credentials ?? {}).map(([name, value]: [string, unknown]) => [
    name,
    value instanceof Uint8Array ? Buffer.from(value) : value,
  ])
  const shared = {
    credentials: credentials && (Object.fromEntries(fields) as Connection['credentials']),
    clock: createClock(),
    // The worker has the same troubles, and reports them.
    warn: () => {},
    messages: null,
    readPayload: () => null,
    keepsLarge: true,
    repeatsTakes: true,
  }
  return createRequests(brokers, shared, createLargeCalls)
}
