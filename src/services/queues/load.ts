/**
 * Brings back messages that a queue has left on disk. A queue keeps only a limited number of jobs in memory, and
 * `queue.loaded` is the position up to which it has turned its channel's messages into jobs. If its next messages are
 * only in the files, one server reads them, and makes a `load` event with a row of numbers for each. All servers apply
 * that event, so their states stay equal although applying an event never reads a file.
 *
 * The server asks `wantsLoad`, reads the lines with `queryOf`, turns them into a request with `loadOf`, and all servers
 * run `applyLoad`.
 */

import { z } from 'zod'
import type { Data } from '../../protocol/envelope.ts'
import type { ErrorCode } from '../../protocol/errors.ts'
import { SENDER_EXTENSIONS } from '../../protocol/job-fields.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { isCount } from '../../protocol/replica.ts'
import type { Query } from '../../protocol/service.ts'
import { orderedService } from '../define.ts'
import { PUBLICATIONS } from '../publication.ts'
import { admit, isBehind, setLoaded } from './feed.ts'
import { QUEUES_LOG } from './logs.ts'
import { countReady, freeCapacityFor, hasManyQueues, type MemoryState, maxReady, mayLoadMore } from './memory-limits.ts'
import { LARGE_BYTES, loadRowTailOf, messageOfLoadRow } from './message.ts'
import type { Queue, QueueEvent, QueueState, Queues } from './types.ts'

/** A message in a `load`. Position and time are differences from the row before; message.ts has the other numbers. */
type Row = [n: number, bytes: number, time: number, ...rest: number[]]

/** `messages` are all messages of the channel with positions above `from` and up to `to`. */
export type LoadRequest = { queue: string; since: number; from: number; to: number; messages: Row[] }

/**
 * Whether this server should load messages now. The server that has loaded last keeps the queue well filled. The others
 * step in only if few jobs are ready, because that server may be gone.
 * @param rank the number of this server
 */
export function wantsLoad(state: MemoryState, queue: Queue, rank: number): boolean {
  if (!isBehind(queue) || !mayLoadMore(state, queue)) return false
  const readyLimit = maxReady(state, queue.leased > 0)
  // The last loader acts once a batch fits or half of the limit is free; the others when only a quarter is left.
  const threshold =
    queue.loadedBy === rank ? Math.max(readyLimit - state.queues.sizes.load, readyLimit / 2) : readyLimit / 4
  return countReady(queue) <= threshold
}

/** The query that reads the queue's next messages from the files. `loadOf` takes its result. */
export function queryOf(state: MemoryState, queue: Queue): Query {
  // Among thousands of queues, each may keep only a few jobs, so reading a whole batch would be wasted.
  const wanted = hasManyQueues(state) ? maxReady(state, queue.leased > 0) - countReady(queue) : Number.POSITIVE_INFINITY
  const limit = Math.max(1, Math.min(state.queues.sizes.load, freeCapacityFor(state, queue), wanted))
  return { log: PUBLICATIONS, anyOf: [{ channel: queue.channel.name }], limit, before: null, after: queue.loaded }
}

/** The maximum size of a line apart from its texts and its payload. */
const FIELDS_BYTES = 100

/** Estimates the size of a line from its parsed form. The size limit of a lease counts these bytes. */
function estimateBytes(line: Data): number {
  const { channel, user, key, dedupe, meta, payload, message } = line
  const content = payload instanceof Payload ? payload.text : JSON.stringify(payload ?? message ?? '')
  let bytes =
    FIELDS_BYTES +
    Buffer.byteLength(`${channel}${user}${key}${dedupe}${line.with}`) +
    (line.lineage === undefined ? 0 : FIELDS_BYTES + Buffer.byteLength(`${line.parent_queue}${line.lineage}`)) +
    (line.holder === undefined ? 0 : FIELDS_BYTES + Buffer.byteLength(String(line.holder))) +
    (line.dedupe_until === undefined ? 0 : ',"dedupe_until":"closed"'.length) +
    Buffer.byteLength(content) +
    (meta === undefined ? 0 : Buffer.byteLength(JSON.stringify(meta)))
  for (const { name } of SENDER_EXTENSIONS) if (line[name] !== undefined) bytes += `,"${name}":${line[name]}`.length
  return bytes
}

/** @param to the position up to which `lines` are complete */
export function loadOf({ name, since }: Queue, query: Query, lines: readonly Data[], to: number): LoadRequest {
  let position = query.after!
  let time = 0
  const messages = lines.map((line): Row => {
    const bytes = line.large === undefined ? estimateBytes(line) : LARGE_BYTES
    const row: Row = [
      (line.n as number) - position,
      bytes,
      Math.floor(line.timestamp as number) - time,
      ...loadRowTailOf(line),
    ]
    position += row[0]
    time += row[2]
    return row
  })
  return { queue: name, since, from: query.after!, to, messages }
}

/** Whether a load is for this queue, not for a deleted one of its name, leaves no gap, and brings anything new. */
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

export function applyLoad(event: QueueEvent, queue: Queue, queues: Queues, level: number): ErrorCode | null {
  const { n: position, rank, now, body } = event
  const state = { queues, level }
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
    // The queue has got this message in the meantime, as from another server's load.
    if (n <= queue.loaded) continue
    // Stop when memory is full; a later load brings the rest. The higher limit, for a queue with leased jobs, applies
    // because the queue may just be between two leases. For an idle queue, the loader has read fewer messages anyway.
    if (!mayLoadMore(state, queue, true)) return null
    admit(queues, queue, messageOfLoadRow(n, time, row, level), now)
  }
  setLoaded(queue, to)
  return null
}

function isRow(row: unknown): boolean {
  return Array.isArray(row) && row.length >= 3 && row.every(Number.isSafeInteger) && row[0] > 0 && row[1] >= 0
}
