/**
 * This server's own events. All events of one step form a batch, which is kept in memory, journalled and broadcast
 * together.
 */
import type { Data } from '../../protocol/envelope.ts'
import type { Refusal } from '../../protocol/errors.ts'
import { tick } from '../../protocol/lamport.ts'
import { holdEvent } from '../records/event.ts'
import { eventsRecord } from '../records/journal.ts'
import { makeLine } from '../records/lines.ts'
import { journal, promisingView, type Replica, stamp, type Waiter, type WriteItem } from '../state.ts'
import { appendEvent, takeBatch } from './origin-events.ts'
import { hurryFor, needEvents } from './urgency.ts'

export function broadcastEvents(r: Replica): void {
  if (r.batch.lines.length === 0) return
  const own = r.own!
  const text = r.batch.lines.join('')
  const blob = Buffer.from(text)
  const isAscii = blob.length === text.length
  const first = own.held + 1
  let start = 0
  for (let i = 0; i < r.batch.lines.length; i++) {
    const [clock, log, id] = r.batch.head[i]!
    const line = r.batch.lines[i]!
    const end = start + (isAscii ? line.length : Buffer.byteLength(line))
    appendEvent(own, holdEvent(clock, log, id, blob, start, end))
    start = end
  }
  r.batch.head = []
  r.batch.lines = []
  sendOwn(r, first)
}

/** Journals and broadcasts this server's events from a seq on. */
export function sendOwn(r: Replica, first: number): void {
  const own = r.own!
  const { origin, held } = own
  for (let from = first; from <= held; ) {
    const { next, logs, lines } = takeBatch(own, from, held, r.options.batchBytes)
    journal(r, eventsRecord(origin, from, logs, lines))
    const message = stamp(r, { type: 'events', view: promisingView(r), origin, from, logs, lines })
    hurryFor(r, logs)
    r.effects.push({ type: 'broadcast', message, soon: needEvents(r, lines.length) })
    from = next
  }
  r.journal.marks.set(own, held)
}

/**
 * Makes an event from a request, which then waits for the outcome of its id.
 * @param refusal the refusal that this event records (R10), or null
 */
export function addEvent(r: Replica, item: WriteItem, log: string, body: Data, refusal: Refusal | null = null): Waiter {
  const own = r.own!
  r.clock = tick(r.clock)
  const seq = own.held + r.batch.lines.length + 1
  r.batch.lines.push(makeLine({ clock: r.clock, origin: own.origin, seq, id: item.id, time: r.time }, body))
  r.batch.head.push([r.clock, log, item.id])
  const waiter: Waiter = {
    id: item.id,
    service: item.service,
    request: item.request,
    rights: item.rights,
    body,
    refusal,
    replyTos: [item.replyTo],
    settled: undefined,
    seq,
    time: r.time,
    clock: r.clock,
    deadline: r.now + r.options.requestTimeoutMs,
  }
  r.requests.writes.set(item.id, waiter)
  return waiter
}
