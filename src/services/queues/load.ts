/** A queue that has fallen behind its channel's tail gets its messages from events, made from a server's files. */

import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { isCount } from '../../protocol/replica.ts'
import type { Query } from '../../protocol/service.ts'
import { orderedService } from '../define.ts'
import { PUBLICATIONS } from '../publication.ts'
import { admit, isBehind, setLoaded } from './feed.ts'
import { QUEUES_LOG } from './logs.ts'
import { LARGE_BYTES, messageOfRow, rowTailOf } from './message.ts'
import { countReady, hasManyQueues, hasRoom, type MemoryState, mostReady, roomFor } from './room.ts'
import type { Queue, QueueEvent, QueueState, Queues } from './types.ts'

/** A message in a `load`. Position and time are differences from the message before; message.ts has the rest. */
type Row = [n: number, bytes: number, time: number, ...rest: number[]]

/** `messages` are all messages of the channel with positions above `from` and up to `to`. */
export type LoadRequest = { queue: string; since: number; from: number; to: number; messages: Row[] }

/**
 * Whether this server should load messages now. One server keeps the queue well filled. The others step in only if
 * few jobs are ready, because that server may be gone.
 */
export function wantsLoad(state: MemoryState, queue: Queue, rank: number): boolean {
  if (!isBehind(queue) || !hasRoom(state, queue)) return false
  const most = mostReady(state, queue.leased > 0)
  return countReady(queue) <= (queue.loadedBy === rank ? Math.max(most - state.queues.sizes.load, most / 2) : most / 4)
}

/** The question for the files, whose answer `loadOf` takes. */
export function queryOf(state: MemoryState, queue: Queue): Query {
  const wanted = hasManyQueues(state)
    ? mostReady(state, queue.leased > 0) - countReady(queue)
    : Number.POSITIVE_INFINITY
  const limit = Math.max(1, Math.min(state.queues.sizes.load, roomFor(state, queue), wanted))
  return { log: PUBLICATIONS, anyOf: [{ channel: queue.channel.name }], limit, before: null, after: queue.loaded }
}

/** The most bytes of a body apart from its texts and its payload. */
const FIELDS_BYTES = 100

/** @param to the position up to which `items` are complete */
export function loadOf({ name, since }: Queue, query: Query, items: readonly Data[], to: number): LoadRequest {
  let position = query.after!
  let time = 0
  const messages = items.map((item): Row => {
    const { n, timestamp, channel, user, key, dedupe, meta, payload, message } = item
    const last = payload instanceof Payload ? payload.text : JSON.stringify(payload ?? message ?? '')
    const lineBytes =
      FIELDS_BYTES +
      Buffer.byteLength(`${channel}${user}${key}${dedupe}${item.with}`) +
      (item.lineage === undefined ? 0 : FIELDS_BYTES + Buffer.byteLength(`${item.parent_queue}${item.lineage}`)) +
      (item.dedupe_until === undefined ? 0 : ',"dedupe_until":"closed"'.length) +
      Buffer.byteLength(last) +
      (meta === undefined ? 0 : Buffer.byteLength(JSON.stringify(meta)))
    const bytes = item.large === undefined ? lineBytes : LARGE_BYTES
    const row: Row = [(n as number) - position, bytes, Math.floor(timestamp as number) - time, ...rowTailOf(item)]
    position += row[0]
    time += row[2]
    return row
  })
  return { queue: name, since, from: query.after!, to, messages }
}

/** Whether a load continues the queue. Its beginning may be loaded already. */
const continues = (queue: Queue, { since, from, to }: Data): boolean =>
  since === queue.since && isCount(from) && isCount(to) && from <= queue.loaded && queue.loaded < to

export const load = orderedService({
  name: '(load jobs)',
  summary: "Tells all servers a queue's next messages.",
  schema: z.custom<LoadRequest>(),
  log: QUEUES_LOG,
  prepare({ queue: name, ...rest }, { queues }: QueueState, { now }) {
    const queue = queues.byName.get(name)
    const isNeeded = queue !== undefined && continues(queue, rest)
    return isNeeded ? { body: { op: 'load', queue: name, now, ...rest } } : { data: {} }
  },
})

export function applyLoad(event: QueueEvent, queue: Queue, all: Queues, level: number): ErrorCode | null {
  const { n: position, rank, now, body } = event
  const state = { queues: all, level }
  if (!continues(queue, body)) return 'already_exists'
  const { from, to, messages } = body as LoadRequest
  if (to >= position || !Array.isArray(messages) || !messages.every(isRow)) return 'bad_request'
  if (messages.reduce((n, [step]) => n + step, from) > to) return 'bad_request'
  queue.loadedBy = rank
  let n = from
  let time = 0
  for (const row of messages) {
    n += row[0]
    time += row[2]
    if (n <= queue.loaded) continue
    // The queue may be between two leases now. If it was not busy, its server has read fewer messages.
    if (!hasRoom(state, queue, true)) return null
    admit(all, queue, messageOfRow(n, time, row, level), now)
  }
  setLoaded(queue, to)
  return null
}

function isRow(row: unknown): boolean {
  return Array.isArray(row) && row.length >= 3 && row.every(Number.isSafeInteger) && row[0] > 0 && row[1] >= 0
}
