/** The fold: what a record of this cluster does to ledger, state, id window and public files (L1, L2, L3). */
import { isUtf8 } from 'node:buffer'
import { mixDigest } from '../../protocol/hash.ts'
import { merge } from '../../protocol/lamport.ts'
import { describeUnknownLevel, FIRST_OFFER, levelOf } from '../../protocol/levels.ts'
import { makeOrigin } from '../../protocol/replica.ts'
import { areEqual, describeWrites } from '../../protocol/writes.ts'
import { type BufferedEvent, createEventReader, idOf } from '../records/event.ts'
import { addToFile, DUPLICATE, SKIPPED } from '../records/lines.ts'
import { foldEvent } from '../writes/applying.ts'
import { advance, findId, NO_OUTCOME, outcomeOfFirst } from '../writes/window.ts'
import { requireAllLinesConfirmed, writeLines } from './existing-lines.ts'
import { foldRise, writesOf } from './levels.ts'
import type { LogRecord } from './record.ts'
import { resumeDeferred, settle } from './requests.ts'
import { dropOwnEvents, isStale } from './stale.ts'
import { end, type Follower, LONG_AGO, type Member } from './state.ts'

type Join = Extract<LogRecord, { type: 'join' }>
type Batch = Extract<LogRecord, { type: 'batch' }>
type Event = { held: BufferedEvent; seq: number }

export const hasSameWrites = (f: Follower): boolean => areEqual(writesOf(f), f.ledger.writes)

const stopDifferent = (f: Follower, rank: number): void => end(f, 'stop', describeWrites(f.app, rank, f.ledger.writes))

export function foldRecord(f: Follower, record: LogRecord): void {
  f.clock = merge(f.clock, record.clock)
  if (f.isCaughtUp && record.session !== f.session)
    f.effects.push({
      type: 'received',
      session: record.session,
      carried: record.clock,
      clock: f.clock,
      hasEvents: record.lines.length > 0,
    })
  switch (record.type) {
    case 'newer':
      if (f.ledger.members[record.rank]?.session !== record.session) return
      return end(f, 'stop', `server ${record.rank} has a newer version, whose records this one cannot read; upgrade it`)
    case 'start':
      // A server whose checkpoint is at this entry does not fold it. Later copies of it have no effect.
      if (f.ledger.last.offset === 0) end(f, 'behind', `the log begins after position ${record.position}`)
      return
    case 'join':
      return foldJoin(f, record)
    case 'batch':
      return foldBatch(f, record)
    case 'probe':
      if (record.session !== f.session || f.isCaughtUp) return
      f.isCaughtUp = true
      f.appendedAt = LONG_AGO
      return requireAllLinesConfirmed(f)
  }
}

function foldJoin(f: Follower, { rank, session, after, writes, saved, rules = FIRST_OFFER }: Join): void {
  const { ledger } = f
  if (after !== ledger.joins) return
  f.offers.set(rank, rules)
  if (!areEqual(writes, ledger.writes)) ledger.members = {}
  ledger.writes = writes
  const origin = makeOrigin(rank, ++ledger.joins)
  ledger.members[rank] = { session, origin, batches: 0, events: 0, saved, heard: ledger.last.offset + 1 }
  if (!f.isCaughtUp) return
  if (session === f.session) f.origin = origin
  else if (!hasSameWrites(f)) stopDifferent(f, rank)
  // This server's own join has lost the race, so it makes another one.
  else if (f.origin === null) f.appendedAt = LONG_AGO
  else if (rank === f.rank)
    end(f, 'stop', `another server has joined the log with rank ${rank}; all servers need the same REF_URL`)
}

function foldBatch(f: Follower, batch: Batch): void {
  const member = f.ledger.members[batch.rank]
  if (member?.session !== batch.session || batch.number !== member.batches + 1) return
  const { needs = 0, rules = FIRST_OFFER } = batch
  if (needs > f.app.rules.knows) return end(f, 'stop', describeUnknownLevel(needs, f.app.rules.knows))
  f.offers.set(batch.rank, rules)
  if (!hasSameWrites(f)) {
    if (f.isCaughtUp) return stopDifferent(f, batch.rank)
    if (batch.logs.length > 0)
      return end(f, 'behind', 'the next events were made by another version or with other services')
  }
  const isOwn = batch.session === f.session
  const isDropped = isStale(f, batch)
  if (isDropped && isOwn) dropOwnEvents(f, member)
  const events = isDropped ? [] : readEvents(batch, member)
  if (events === null) {
    if (isOwn) return end(f, 'stop', 'this server has made an event that no server can read; its batch has no effect')
    return void f.effects.push({
      type: 'warn',
      text: 'ignored an invalid batch in the log',
      fields: { from: batch.rank },
    })
  }
  if (events.length > 0) f.unloggedCounts.set(member.origin, (f.unloggedCounts.get(member.origin) ?? 0) + events.length)
  member.batches++
  member.events += events.length
  member.saved = batch.saved
  member.heard = f.ledger.last.offset + 1
  const level = levelOf(f.state)
  for (let index = 0; index < events.length; index++) {
    const own = isOwn ? f.batch?.events[index] : undefined
    const replyTo = own && f.waiters.get(own.id)?.replyTos[0]
    const hasEffect = placeEvent(f, batch, events[index]!)
    if (hasEffect && own?.service.publication !== undefined)
      f.effects.push({ type: 'notify', event: own, origin: member.origin, replyTo, n: f.position })
  }
  if (levelOf(f.state) > level) foldRise(f)
  writeLines(f)
  if (!isOwn) return
  f.currentAt = f.batch?.madeAt ?? f.currentAt
  f.batch = null
  resumeDeferred(f)
}

/** @returns null unless all lines are valid and are the member's next events */
function readEvents({ logs, lines }: Batch, member: Member): Event[] | null {
  if (!isUtf8(lines)) return null
  const read = createEventReader(lines, member.origin)
  const events: Event[] = []
  let start = 0
  for (const [log, count] of logs) {
    for (let left = count; left > 0; left--) {
      const seq = member.events + events.length + 1
      const held = log === SKIPPED ? null : read(start, log, seq)
      if (held === null) return null
      events.push({ held, seq })
      start = held.end
    }
  }
  return start === lines.length ? events : null
}

/** Gives an event the next position. @returns whether it has an effect */
function placeEvent(f: Follower, { rank }: Batch, { held: event, seq }: Event): boolean {
  const { log } = event
  const id = idOf(event)
  const known = findId(f.window, id)
  const isFirst = known === NO_OUTCOME
  const code = isFirst ? foldEvent(f, event, rank) : null
  const outcome = isFirst ? outcomeOfFirst(log, code) : known
  const reason = isFirst ? code : DUPLICATE
  advance(f.window, ++f.position, isFirst ? outcome : NO_OUTCOME)
  mixDigest(f.digest, f.window.scratch, event.clock, rank, seq, reason !== null)
  addToFile(f.writers, f.position, event, reason)
  settle(f, id, outcome)
  return reason === null
}
