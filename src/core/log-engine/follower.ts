/**
 * The main loop of a follower. It appends its writes to that log, and applies all entries in order. This is a state
 * machine without I/O: `stepFollower` takes what has happened and returns effects for the caller to carry out.
 *
 * Besides dispatching the inputs, this file decides when to make a checkpoint, which includes the server's offset in
 * the log, and when the log may be *trimmed*, because a quorum has checkpoints past its old entries. The *ledger* is
 * what the log's entries say about its members and their checkpoints. An *offset* counts the log's entries, and a
 * position counts the events in them.
 */

import { encodeDigest, readDigest } from '../../protocol/hash.ts'
import type { Cluster } from '../../protocol/replica.ts'
import { appendIfDue } from './appending.ts'
import { raiseIfDue } from './levels.ts'
import { handleEntry, watchSilence } from './reading.ts'
import { expireRequests, handleRequest } from './requests.ts'
import {
  type Follower,
  type FollowerCheckpoint,
  type FollowerEffect,
  type FollowerInput,
  LONG_AGO,
  type LogLocation,
} from './state.ts'

/** The time between two checkpoints, with new events and without, ms. */
const CHECKPOINT_MS = 5000
const IDLE_CHECKPOINT_MS = 60_000
/** Under load, there are this many checkpoints in the part of the log that is kept. */
const CHECKPOINTS_KEPT = 4

export const firstCheckpoint = (cluster: Cluster): FollowerCheckpoint => ({
  cluster,
  position: 0,
  digest: encodeDigest({ hi: 0, lo: 0 }),
  clock: 0,
  ledger: {
    identity: '',
    last: { offset: 0, cursor: 0, sum: 0 },
    bytes: 0,
    joins: 0,
    members: {},
    writes: [],
    milestones: [],
  },
})

/** What a server finds on its disk. State and window are those at the checkpoint. */
export type FollowerDisk = Pick<Follower, 'state' | 'window' | 'existingLines'> & { checkpoint: FollowerCheckpoint }

export function createFollower(
  { app, rank, session, options, now }: Pick<Follower, 'app' | 'rank' | 'session' | 'options' | 'now'>,
  { state, window, existingLines, checkpoint }: FollowerDisk,
): Follower {
  const { cluster, position, clock, ledger } = checkpoint
  return {
    app,
    cluster,
    rank,
    session,
    options,
    state,
    window,
    digest: readDigest(checkpoint.digest),
    ledger: structuredClone(ledger),
    position,
    writers: new Map(),
    existingLines,
    connection: null,
    silences: 0,
    attempts: 0,
    appendedAt: LONG_AGO,
    currentAt: LONG_AGO,
    isCaughtUp: false,
    origin: null,
    roster: { ranks: [], live: [] },
    offers: new Map(),
    unloggedCounts: new Map(),
    batch: null,
    batches: 0,
    events: 0,
    queue: [],
    queuedBytes: 0,
    waiters: new Map(),
    deferred: [],
    disk: 'room',
    checkpoint: { at: now, position, offset: ledger.last.offset, bytes: ledger.bytes },
    saved: ledger.last.offset,
    trimmed: 0,
    hasEnded: false,
    clock,
    now,
    time: 0,
    agreed: 0,
    effects: [],
  }
}

/** Takes what has happened, and returns what to do, in order. @param now monotonic, ms */
export function stepFollower(follower: Follower, now: number, inputs: readonly FollowerInput[]): FollowerEffect[] {
  follower.now = now
  follower.effects = []
  for (const input of inputs) handleInput(follower, input)
  expireRequests(follower)
  if (follower.hasEnded) return follower.effects
  watchSilence(follower)
  appendIfDue(follower)
  checkpointIfDue(follower)
  trimIfSafe(follower)
  return follower.effects
}

function handleInput(follower: Follower, input: FollowerInput): void {
  switch (input.type) {
    case 'requests':
      follower.time = input.time
      follower.agreed = input.agreed ?? input.time
      for (const request of input.requests) handleRequest(follower, request)
      return
    case 'entry':
      return handleEntry(follower, input.entry)
    case 'connected':
      follower.connection = {
        // If an entry has been applied, a new connection must first repeat it, to prove that the log is the same.
        isChecked: follower.ledger.last.offset === 0,
        attempts: follower.attempts,
        heardAt: follower.now,
        returned: 0,
      }
      follower.appendedAt = LONG_AGO
      return
    case 'disconnected':
      follower.connection = null
      return
    case 'tick':
      follower.time = input.time
      follower.roster = input.roster
      return raiseIfDue(follower)
    case 'checkpointed':
      follower.saved = input.offset
      return
    case 'disk':
      follower.disk = input.state
      return
    case 'drain':
      // One more batch: when it is back, the files have everything that was acknowledged until now.
      if (follower.batch === null) follower.appendedAt = LONG_AGO
      return
  }
}

export function checkpointOf({ cluster, position, digest, clock, ledger }: Follower): FollowerCheckpoint {
  return { cluster, position, digest: encodeDigest(digest), clock, ledger: structuredClone(ledger) }
}

function checkpointIfDue(follower: Follower): void {
  const { checkpoint: before, ledger, position } = follower
  // No checkpoint begins while the previous one is not on disk yet, or if no entry has come since.
  if (follower.saved < before.offset || ledger.last.offset === before.offset) return
  const isOld = follower.now - before.at >= (position > before.position ? CHECKPOINT_MS : IDLE_CHECKPOINT_MS)
  if (!isOld && ledger.bytes - before.bytes < follower.options.keptBytes / CHECKPOINTS_KEPT) return
  follower.checkpoint = { at: follower.now, position, offset: ledger.last.offset, bytes: ledger.bytes }
  follower.effects.push({ type: 'checkpoint', checkpoint: checkpointOf(follower) })
}

/**
 * Trims old entries, and those with erased data. Every server asks for the same trims, so none has to be a leader.
 * `erased` is the first entry after an erasure. The two `milestones` are `keptBytes` apart, so a trim at the older
 * keeps that much.
 */
function trimIfSafe(follower: Follower): void {
  const { milestones, erased } = follower.ledger
  const [older, newer] = milestones
  if (erased !== undefined) trimAt(follower, erased, erased.offset)
  if (older !== undefined && newer !== undefined) trimAt(follower, older, newer.offset)
}

/**
 * Trims the log if a quorum has checkpoints at or past this place (invariant L6 in src/core/log-engine/README.md).
 * @param heardAt only members with a record at or after this offset count, because a silent one may have lost its disk
 */
function trimAt(follower: Follower, { offset, cursor }: LogLocation, heardAt: number): void {
  if (offset <= follower.trimmed || !follower.connection?.isChecked) return
  const savers = Object.values(follower.ledger.members).filter(
    ({ saved, heard }) => saved >= offset && heard >= heardAt,
  )
  if (savers.length < follower.options.quorum) return
  follower.trimmed = offset
  follower.effects.push({ type: 'trim', cursor })
}
