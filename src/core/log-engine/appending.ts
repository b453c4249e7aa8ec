/**
 * Decides what a follower appends to the external log. It appends *probes*, records without effect, until one comes
 * back and so shows that it has read the whole log. Then it appends a *join*, which makes it a member, and then one
 * *batch* of events after the other. An append may be lost, so each record is repeated until it is read back. Events
 * that are made in the meantime form the next batch.
 */

import { tick } from '../../protocol/lamport.ts'
import type { Runs } from '../../protocol/replica.ts'
import { addRun } from '../records/journal.ts'
import { isFollowUp } from '../writes/chains.ts'
import { hasSameWrites } from './fold.ts'
import { neededFor, writesOf } from './levels.ts'
import { type Content, makeRecord } from './record.ts'
import { type Follower, LONG_AGO } from './state.ts'

/** A record that has not come back is appended again after this time. */
const AGAIN_MS = 1000
/** An idle member appends an empty batch this often, to notice a partition and to report its checkpoint, ms. */
const IDLE_MS = 5000
/**
 * All members must have the same *write services*, the request handlers that store events, and the newest join decides
 * which those are. So a server with other services would displace the members by joining. It first waits until this
 * many of its probes have come back on one connection, which takes longer than a member needs to reconnect. If a member
 * appends a batch meanwhile, the members are alive, and the newcomer stops instead.
 */
const ABANDONED_PROBES = 20
/**
 * A batch ends with the event that makes it this large, or with the last event of that request. etcd accepts 1.5 MiB.
 */
const BATCH_BYTES = 256 * 1024

export function appendIfDue(follower: Follower): void {
  if (follower.origin !== null && follower.batch === null) {
    // Reads (`deferred`) wait for a batch to come back, even an empty one, which proves that this server has applied
    // all earlier writes. Without a connection, the batch's age shows for how long the log has been out of reach.
    const isWanted = follower.queue.length > 0 || follower.deferred.length > 0 || follower.connection === null
    if (isWanted || follower.now - follower.appendedAt >= IDLE_MS) makeBatch(follower)
  }
  if (follower.connection === null || follower.now - follower.appendedAt < AGAIN_MS) return
  // A connection is *checked* once it has repeated the last applied entry. `origin` is null until the join is back.
  if (!follower.connection.isChecked || !mayJoin(follower)) append(follower, { type: 'probe' })
  else if (follower.origin === null)
    append(follower, { type: 'join', after: follower.ledger.joins, writes: writesOf(follower) })
  else if (follower.batch !== null) {
    const logs: Runs = []
    for (const { log } of follower.batch.events) addRun(logs, log)
    // `needs` is the feature level that a reader must know. By `made`, readers recognise and drop a batch that was
    // made before an erasure of data.
    const needs = neededFor(follower, follower.batch.events)
    const made = follower.batch.events[0]?.position
    const content = { type: 'batch', number: follower.batches, logs, made, needs } as const
    append(follower, content, follower.batch.events.map(({ line }) => line).join(''))
  }
}

const mayJoin = (follower: Follower): boolean =>
  follower.isCaughtUp &&
  (follower.ledger.joins === 0 || hasSameWrites(follower) || follower.connection!.returned >= ABANDONED_PROBES)

function makeBatch(follower: Follower): void {
  let count = 0
  let bytes = 0
  while (count < follower.queue.length && (bytes < BATCH_BYTES || isFollowUp(follower.queue[count]!.id)))
    bytes += follower.queue[count++]!.bytes
  follower.queuedBytes -= bytes
  follower.batch = { events: follower.queue.splice(0, count), madeAt: follower.now }
  follower.batches++
  follower.appendedAt = LONG_AGO
}

function append(follower: Follower, content: Content, lines = ''): void {
  follower.clock = tick(follower.clock)
  follower.appendedAt = follower.now
  const { cluster, rank, session, clock, saved } = follower
  const sender = { cluster, rank, session, attempt: ++follower.attempts, clock, saved, rules: follower.app.rules }
  const record = makeRecord(sender, content, lines)
  follower.effects.push({ type: 'append', record, clock, hasEvents: lines !== '' })
}
