/** A follower: a server's core on a log that another cluster replicates. The README states the invariants L1 to L11. */

import { readDigest, showDigest } from '../../protocol/hash.ts'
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
  digest: showDigest({ hi: 0, lo: 0 }),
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
  { state, window, existingLines: held, checkpoint }: FollowerDisk,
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
    existingLines: held,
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
export function stepFollower(f: Follower, now: number, inputs: readonly FollowerInput[]): FollowerEffect[] {
  f.now = now
  f.effects = []
  for (const input of inputs) take(f, input)
  expireRequests(f)
  if (f.hasEnded) return f.effects
  watchSilence(f)
  appendIfDue(f)
  checkpointIfDue(f)
  trimIfSafe(f)
  return f.effects
}

function take(f: Follower, input: FollowerInput): void {
  switch (input.type) {
    case 'requests':
      f.time = input.time
      f.agreed = input.agreed ?? input.time
      for (const request of input.requests) handleRequest(f, request)
      return
    case 'entry':
      return handleEntry(f, input.entry)
    case 'connected':
      f.connection = { isChecked: f.ledger.last.offset === 0, attempts: f.attempts, heardAt: f.now, returned: 0 }
      f.appendedAt = LONG_AGO
      return
    case 'disconnected':
      f.connection = null
      return
    case 'tick':
      f.time = input.time
      f.roster = input.roster
      return raiseIfDue(f)
    case 'checkpointed':
      f.saved = input.offset
      return
    case 'disk':
      f.disk = input.state
      return
    case 'drain':
      // One more batch: when it is back, the files have everything that was acknowledged until now.
      if (f.batch === null) f.appendedAt = LONG_AGO
      return
  }
}

export function checkpointOf({ cluster, position, digest, clock, ledger }: Follower): FollowerCheckpoint {
  return { cluster, position, digest: showDigest(digest), clock, ledger: structuredClone(ledger) }
}

function checkpointIfDue(f: Follower): void {
  const { checkpoint: before, ledger, position } = f
  if (f.saved < before.offset || ledger.last.offset === before.offset) return
  const isOld = f.now - before.at >= (position > before.position ? CHECKPOINT_MS : IDLE_CHECKPOINT_MS)
  if (!isOld && ledger.bytes - before.bytes < f.options.keptBytes / CHECKPOINTS_KEPT) return
  f.checkpoint = { at: f.now, position, offset: ledger.last.offset, bytes: ledger.bytes }
  f.effects.push({ type: 'checkpoint', checkpoint: checkpointOf(f) })
}

/** L6. Every server asks for the same trims, so none of them has to be a leader. */
function trimIfSafe(f: Follower): void {
  const { milestones, erased } = f.ledger
  const [older, newer] = milestones
  if (erased !== undefined) trimAt(f, erased, erased.offset)
  if (older !== undefined && newer !== undefined) trimAt(f, older, newer.offset)
}

/** @param heardAt a member that has been silent since before this offset may have lost its disk */
function trimAt(f: Follower, { offset, cursor }: LogLocation, heardAt: number): void {
  if (offset <= f.trimmed || !f.connection?.isChecked) return
  const holders = Object.values(f.ledger.members).filter(({ saved, heard }) => saved >= offset && heard >= heardAt)
  if (holders.length < f.options.quorum) return
  f.trimmed = offset
  f.effects.push({ type: 'trim', cursor })
}
