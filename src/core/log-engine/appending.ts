/**
 * What a follower appends: a probe until it has read the whole log, then a join, then one batch after the other. It
 * repeats each record until that comes back. Events that are made in the meantime form the next batch.
 */

import { tick } from '../../protocol/lamport.ts'
import { LEVELS } from '../../protocol/levels.ts'
import type { Runs } from '../../protocol/replica.ts'
import { addRun } from '../records/journal.ts'
import { isFollowUp } from '../writes/chains.ts'
import { SCOPES_BEGIN } from '../writes/key-ids.ts'
import { hasSameWrites } from './fold.ts'
import { neededFor, writesOf } from './levels.ts'
import { type Content, makeRecord } from './record.ts'
import { type Follower, LONG_AGO } from './state.ts'

const AGAIN_MS = 1000
/** An idle member appends an empty batch this often, to notice that it is cut off and to report its checkpoint, ms. */
const IDLE_MS = 5000
/**
 * A server with other write services joins only after this many of its probes have come back on one connection, without
 * a batch of a member in between (L7). That takes longer than a member needs to reconnect.
 */
const ABANDONED_PROBES = 20
/** A batch ends with the event or chain that makes it this large. etcd accepts 1.5 MiB. */
const BATCH_BYTES = 256 * 1024

export function appendIfDue(f: Follower): void {
  if (f.origin !== null && f.batch === null) {
    const isWanted = f.queue.length > 0 || f.deferred.length > 0 || f.connection === null
    if (isWanted || f.now - f.appendedAt >= IDLE_MS) makeBatch(f)
  }
  if (f.connection === null || f.now - f.appendedAt < AGAIN_MS) return
  if (!f.connection.isChecked || !mayJoin(f)) append(f, { type: 'probe' })
  else if (f.origin === null) append(f, { type: 'join', after: f.ledger.joins, writes: writesOf(f) })
  else if (f.batch !== null) {
    const logs: Runs = []
    for (const { log } of f.batch.events) addRun(logs, log)
    const needs = neededFor(f, f.batch.events)
    const made = f.batch.events[0]?.position
    const content = { type: 'batch', number: f.batches, logs, made, ...(needs > LEVELS.first && { needs }) } as const
    append(f, content, f.batch.events.map(({ line }) => line).join(''))
  }
}

const mayJoin = (f: Follower): boolean =>
  f.isCaughtUp && (f.ledger.joins === 0 || hasSameWrites(f) || f.connection!.returned >= ABANDONED_PROBES)

function makeBatch(f: Follower): void {
  let count = 0
  let bytes = 0
  while (count < f.queue.length && (bytes < BATCH_BYTES || isFollowUp(f.queue[count]!.id))) {
    const event = f.queue[count++]!
    bytes += event.bytes
    // U6: the events behind this one were made before the rise, so they belong in a stale batch.
    if (event.id === SCOPES_BEGIN) break
  }
  f.queuedBytes -= bytes
  f.batch = { events: f.queue.splice(0, count), madeAt: f.now }
  f.batches++
  f.appendedAt = LONG_AGO
}

function append(f: Follower, content: Content, lines = ''): void {
  f.clock = tick(f.clock)
  f.appendedAt = f.now
  const { cluster, rank, session, clock, saved } = f
  const sender = { cluster, rank, session, attempt: ++f.attempts, clock, saved, rules: f.app.rules }
  const record = makeRecord(sender, content, lines)
  f.effects.push({ type: 'append', record, clock, hasEvents: lines !== '' })
}
