/**
 * Applies (*folds*) one record of the external log. Every follower does this alike, so all get the same state and
 * files. The *ledger* is what the records say about the log's members, each of which is one *session* (run) of a
 * server.
 *
 * A `join` adds a member, if its sender had seen all earlier joins. A `batch` has events, and counts only if
 * it is the next one of a current member, so repeated and late records have no effect. Each event takes the next
 * position, and is applied unless its request id was seen before. A server's own `probe` shows that it has read the
 * whole log.
 *
 * All members must have the same *writes*, the list of write services. `rules` says which feature levels a sender
 * knows. A follower ends with `stop` if it cannot go on, and with `behind` if it must first copy the files of another
 * server.
 */
import { isUtf8 } from 'node:buffer'
import { mixDigest } from '../../protocol/hash.ts'
import { merge } from '../../protocol/lamport.ts'
import { describeUnknownLevel, FIRST_OFFER, levelOf } from '../../protocol/levels.ts'
import { makeOrigin } from '../../protocol/replica.ts'
import { areEqual, describeWrites } from '../../protocol/writes.ts'
import { whyNotBeside } from '../../upgrade/gate.ts'
import { type BufferedEvent, createEventReader, idOf } from '../records/event.ts'
import { addToFile, DUPLICATE, SKIPPED } from '../records/lines.ts'
import { foldEvent } from '../writes/applying.ts'
import { leavesIdFree } from '../writes/chains.ts'
import { advance, findId, NO_OUTCOME, outcomeOfFirst } from '../writes/window.ts'
import { requireAllLinesConfirmed, writeLines } from './existing-lines.ts'
import { foldRise, writesOf } from './levels.ts'
import type { LogRecord } from './record.ts'
import { resumeDeferred, settle } from './requests.ts'
import { dropOwnEvents, isStale } from './stale.ts'
import { end, type Follower, LONG_AGO, type Member } from './state.ts'

type Join = Extract<LogRecord, { type: 'join' }>
type Batch = Extract<LogRecord, { type: 'batch' }>
type Event = { buffered: BufferedEvent; seq: number }

export const hasSameWrites = (follower: Follower): boolean => areEqual(writesOf(follower), follower.ledger.writes)

const stopDifferent = (follower: Follower, rank: number): void =>
  end(follower, 'stop', describeWrites(follower.app, rank, follower.ledger.writes))

export function foldRecord(follower: Follower, record: LogRecord): void {
  follower.clock = merge(follower.clock, record.clock)
  if (follower.isCaughtUp && record.session !== follower.session)
    follower.effects.push({
      type: 'received',
      session: record.session,
      carried: record.clock,
      clock: follower.clock,
      hasEvents: record.lines.length > 0,
    })
  switch (record.type) {
    case 'newer':
      // A record in a newer format cannot be skipped if it is from a member, because the others may apply it.
      if (follower.ledger.members[record.rank]?.session !== record.session) return
      return end(
        follower,
        'stop',
        `server ${record.rank} has a newer version, whose records this one cannot read; upgrade it`,
      )
    case 'start':
      // This log continues an earlier history, which only the servers' files have. A server with those files begins
      // after this entry, so one that folds it must copy them. Later copies of the record have no effect.
      if (follower.ledger.last.offset === 0) end(follower, 'behind', `the log begins after position ${record.position}`)
      return
    case 'join':
      return foldJoin(follower, record)
    case 'batch':
      return foldBatch(follower, record)
    case 'probe':
      if (record.session !== follower.session || follower.isCaughtUp) return
      follower.isCaughtUp = true
      follower.appendedAt = LONG_AGO
      // The whole log is read. If the files have lines that it did not yield, the log has lost events: stop.
      return requireAllLinesConfirmed(follower)
  }
}

function foldJoin(follower: Follower, { rank, session, after, writes, saved, rules = FIRST_OFFER }: Join): void {
  const { ledger } = follower
  if (after !== ledger.joins) return
  follower.offers.set(rank, rules)
  // A join with other write services displaces all members, whose state would differ from the newcomer's.
  if (!areEqual(writes, ledger.writes)) ledger.members = {}
  ledger.writes = writes
  const origin = makeOrigin(rank, ++ledger.joins)
  ledger.members[rank] = { session, origin, batches: 0, events: 0, saved, heard: ledger.last.offset + 1 }
  // A join that is read while catching up is history, and needs no reaction from this server.
  if (!follower.isCaughtUp) return
  if (session === follower.session) follower.origin = origin
  else if (!hasSameWrites(follower)) stopDifferent(follower, rank)
  // This server's own join has lost the race, so it makes another one.
  else if (follower.origin === null) follower.appendedAt = LONG_AGO
  else if (rank === follower.rank)
    end(follower, 'stop', `another server has joined the log with rank ${rank}; all servers need the same REF_URL`)
}

function foldBatch(follower: Follower, batch: Batch): void {
  const member = follower.ledger.members[batch.rank]
  if (member?.session !== batch.session || batch.number !== member.batches + 1) return
  const { needs = 0, rules = FIRST_OFFER } = batch
  if (needs > follower.app.rules.knows)
    return end(follower, 'stop', describeUnknownLevel(needs, follower.app.rules.knows))
  // A batch that is read while catching up is history, and its sender may have been upgraded since.
  const why =
    follower.isCaughtUp && whyNotBeside(follower.app.rules, { rank: batch.rank, ...rules }, levelOf(follower.state))
  if (why) return end(follower, 'stop', why)
  follower.offers.set(batch.rank, rules)
  // A live member with other services stops this server. Old events of other services are copied instead of applied.
  if (!hasSameWrites(follower)) {
    if (follower.isCaughtUp) return stopDifferent(follower, batch.rank)
    if (batch.logs.length > 0)
      return end(follower, 'behind', 'the next events were made by another version or with other services')
  }
  const isOwn = batch.session === follower.session
  // A *stale* batch was made before an erasure or a similar change that its maker had to know. It counts as empty.
  const isDropped = isStale(follower, batch)
  if (isDropped && isOwn) dropOwnEvents(follower, member)
  const events = isDropped ? [] : readEvents(batch, member)
  if (events === null) {
    if (isOwn)
      return end(follower, 'stop', 'this server has made an event that no server can read; its batch has no effect')
    return void follower.effects.push({
      type: 'warn',
      text: 'ignored an invalid batch in the log',
      fields: { from: batch.rank },
    })
  }
  if (events.length > 0)
    follower.unloggedCounts.set(member.origin, (follower.unloggedCounts.get(member.origin) ?? 0) + events.length)
  member.batches++
  member.events += events.length
  member.saved = batch.saved
  member.heard = follower.ledger.last.offset + 1
  const level = levelOf(follower.state)
  for (let index = 0; index < events.length; index++) {
    const ownEvent = isOwn ? follower.batch?.events[index] : undefined
    const replyTo = ownEvent && follower.waiters.get(ownEvent.id)?.replyTos[0]
    const hasEffect = placeEvent(follower, batch, events[index]!)
    if (hasEffect && ownEvent?.service.publication !== undefined)
      follower.effects.push({ type: 'notify', event: ownEvent, origin: member.origin, replyTo, n: follower.position })
  }
  if (levelOf(follower.state) > level) foldRise(follower)
  writeLines(follower)
  if (!isOwn) return
  // This server's own batch is back, so its state has every write from before that batch. Waiting reads can go on.
  follower.currentAt = follower.batch?.madeAt ?? follower.currentAt
  follower.batch = null
  resumeDeferred(follower)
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
      const buffered = log === SKIPPED ? null : read(start, log, seq)
      if (buffered === null) return null
      events.push({ buffered, seq })
      start = buffered.end
    }
  }
  return start === lines.length ? events : null
}

/** Gives an event the next position. @returns whether it has an effect */
function placeEvent(follower: Follower, { rank }: Batch, { buffered: event, seq }: Event): boolean {
  const { log } = event
  const id = idOf(event)
  const knownOutcome = findId(follower.window, id, event.fingerprint)
  const isFirst = knownOutcome === NO_OUTCOME && !leavesIdFree(follower, event)
  const code = isFirst ? foldEvent(follower, event, rank) : null
  const outcome = isFirst ? outcomeOfFirst(log, code) : NO_OUTCOME
  const reason = isFirst ? code : DUPLICATE
  advance(follower.window, ++follower.position, outcome)
  mixDigest(follower.digest, follower.window.scratch, event.clock, rank, seq, reason !== null)
  addToFile(follower.writers, follower.position, event, reason)
  settle(follower, id)
  return reason === null
}
