/**
 * Turns a *raw batch* into events, with the same result as if its requests had been handled one by one. A raw batch is
 * a client's message with many publications, which stays bytes for speed. `raw.spans` says where each request's id and
 * text lie, and `raw.heads` has the other fields, which many requests share and which are validated once. Each event's
 * JSON line is then assembled by copying bytes.
 *
 * If anything is unusual, such as a refusal, an id that was seen before or a full disk, the batch is *opened* before
 * anything has changed: its requests are decoded, and take the ordinary way. A `scope` is the client key's prefix for
 * ids.
 */

import { copy, fixed, put, putDigits, viewOf } from '../../protocol/bytes.ts'
import type { Data } from '../../protocol/envelope.ts'
import { escapeJson } from '../../protocol/escape.ts'
import { type Hash, hashAscii, hashText } from '../../protocol/hash.ts'
import { PREFIX_LENGTH, scopedId } from '../../protocol/id-scope.ts'
import { GROWTH, putText } from '../../protocol/json-text.ts'
import { mergeTrusted, tick } from '../../protocol/lamport.ts'
import { levelOf } from '../../protocol/levels.ts'
import { checkRequest } from '../../protocol/service.ts'
import { isGated } from '../../upgrade/gate.ts'
import { createBufferedEvent } from '../records/event.ts'
import { CLOCK, ID, originPart } from '../records/plain.ts'
import type { RawWaiter, Replica } from '../state.ts'
import type { RawNotice, RawRequest } from '../types.ts'
import { broadcastEvents, sendOwn } from '../writes/events.ts'
import { eventIdOf } from '../writes/key-ids.ts'
import { appendEvent } from '../writes/origin-events.ts'
import { prepareWrite } from '../writes/prepare.ts'
import { keyOf } from '../writes/raw-waiters.ts'
import { recordedRefusal } from '../writes/refusals.ts'
import { cannotWrite, handleRequest } from '../writes/requests.ts'
import { findHash, NO_OUTCOME } from '../writes/window.ts'
import { HEAD, ID_END, ID_START, idAt, type RawBatch, SPAN, TEXT_END, TEXT_START } from './batch.ts'

export function handleRawBatch(replica: Replica, request: RawRequest): void {
  const { raw, replyTo, stamp } = request
  replica.clock = mergeTrusted(replica.clock, stamp)
  // If a client's Lamport clock is ahead of the server's, the batch is opened, because each request's clock must then
  // be checked. It is also opened if the server cannot make this many events now.
  const bodies =
    raw.clock <= replica.clock && cannotWrite(replica, raw.count - 1) === null ? prepare(replica, raw) : null
  const isClosed = isGated(replica.app.rules, levelOf(replica.state))
  const ids = bodies === null || isClosed ? null : claimIds(replica, raw, request.scope)
  if (bodies === null || ids === null) {
    for (const single of request.open()) handleRequest(replica, single)
    return
  }
  // Events that this step has made so far come first.
  broadcastEvents(replica)
  const { origin, receivedSeq } = replica.own!
  const notice: RawNotice = {
    raw,
    scope: request.scope,
    bodies,
    origin,
    seq: receivedSeq + 1,
    clock: tick(replica.clock),
    time: replica.time,
  }
  makeEvents(replica, notice, ids.hashes)
  sendOwn(replica, notice.seq)
  const deadline = replica.now + replica.options.requestTimeoutMs
  const { service, count } = raw
  const waiter: RawWaiter = { service, notice, keys: ids.keys, replyTos: [replyTo], seq: receivedSeq + count, deadline }
  replica.requests.raws.push(waiter)
  replica.requests.undurable.push(waiter)
}

/** The body for each head, with an empty text; null if one is refused. */
function prepare(replica: Replica, { service, heads }: RawBatch): Data[] | null {
  const bodies: Data[] = []
  const occasion = { id: '', now: replica.agreed }
  for (const head of heads) {
    const checked = checkRequest(service.schema, head)
    const prepared = 'request' in checked ? prepareWrite(replica, service, checked.request, occasion) : checked
    if (!('body' in prepared)) return null
    bodies.push(prepared.body)
  }
  return bodies
}

const hash: Hash = { hi: 0, lo: 0 }

/**
 * Notes the ids as under way.
 * @returns their keys, and `hi` and `lo` of each; null if any of them is known, and then nothing is noted
 */
function claimIds(
  replica: Replica,
  raw: RawBatch,
  scope: string | undefined,
): { keys: number[]; hashes: number[] } | null {
  const { spans, count } = raw
  const { writes, rawSeqs } = replica.requests
  const view = viewOf(raw.body)
  const mayBeInUse = writes.size > 0 || [...replica.origins.values()].some(({ refusals }) => refusals.size > 0)
  const isInUse = (id: string): boolean => writes.has(id) || recordedRefusal(replica, id) !== null
  const firstSeq = replica.own!.receivedSeq + replica.batch.length + 1
  const keys: number[] = []
  const hashes: number[] = []
  for (let i = 0, row = 0; i < count; i++, row += SPAN) {
    // If an id was used before keys had scopes, it stays without one and is found below, so its batch is opened.
    const id = scope === undefined ? null : eventIdOf(replica, { id: idAt(raw, i), scope })
    if (id === null) hashAscii(view, spans[row + ID_START]!, spans[row + ID_END]!, hash)
    else hashText(id, hash)
    const key = keyOf(hash)
    const isKnown = findHash(replica.window, hash.hi, hash.lo) !== NO_OUTCOME
    if (isKnown || rawSeqs.has(key) || (mayBeInUse && isInUse(id ?? idAt(raw, i)))) {
      for (const claimed of keys) rawSeqs.delete(claimed)
      return null
    }
    rawSeqs.set(key, firstSeq + i)
    keys.push(key)
    hashes.push(hash.hi | 0, hash.lo | 0)
  }
  return { keys, hashes }
}

/** The lines are made here, because their length is not known beforehand. */
const SCRATCH = Buffer.allocUnsafeSlow(4 << 20)
/** The maximum bytes of a line without its body and its id. */
const HEAD_BYTES = 128 + PREFIX_LENGTH
const LINE_END = Buffer.from('"}\n')

/** Writes each request's line, `{"clock":…,"origin":…,"seq":…,"id":…,"time":…,…body}`, and buffers it as an event. */
function makeEvents(
  replica: Replica,
  { raw, scope, bodies, origin, seq, clock, time }: RawNotice,
  hashes: number[],
): void {
  const { spans, count, service } = raw
  // From the end of the id to the first quote of the text, which is the last value of a body.
  const middles = bodies.map((body) => fixed(`","time":${time},${escapeJson(JSON.stringify(body)).slice(1, -2)}`))
  const capacity = GROWTH * raw.body.length + count * (HEAD_BYTES + Math.max(...middles.map(({ length }) => length)))
  const lines = capacity <= SCRATCH.length ? SCRATCH : Buffer.allocUnsafeSlow(capacity)
  const from = viewOf(raw.body)
  const to = viewOf(lines)
  const part = originPart(origin)
  const beforeId = scope === undefined ? ID : fixed(`,"id":"${scopedId(scope, '')}`)
  const ends: number[] = []
  let at = 0
  for (let i = 0, row = 0; i < count; i++, row += SPAN) {
    replica.clock = tick(replica.clock)
    at = putDigits(to, put(to, at, CLOCK), replica.clock)
    at = putDigits(to, put(to, at, part), seq + i)
    at = copy(to, put(to, at, beforeId), from, spans[row + ID_START]!, spans[row + ID_END]!)
    at = putText(to, put(to, at, middles[spans[row + HEAD]!]!), from, spans[row + TEXT_START]!, spans[row + TEXT_END]!)
    for (let end = 0; end < LINE_END.length; end++) lines[at++] = LINE_END[end]!
    ends.push(at)
  }
  const blob = Buffer.from(lines.subarray(0, at))
  for (let i = 0; i < count; i++) {
    hash.hi = hashes[2 * i]!
    hash.lo = hashes[2 * i + 1]!
    appendEvent(
      replica.own!,
      createBufferedEvent(clock + i, service.log, hash, blob, i === 0 ? 0 : ends[i - 1]!, ends[i]!),
    )
  }
}
