/**
 * The scheduler decides what a server does next about compactions. It remembers nothing that a restart would need. The
 * caller asks `nextTask` several times a second and after each task, carries the task out, and calls `endTask`.
 */

import type { Data } from '../../protocol/envelope.ts'
import type { LogCatalog } from '../../protocol/logs.ts'
import {
  type Erasure,
  hasLimits,
  limitsOf,
  type PendingCompaction,
  type Proposal,
  type Storage,
} from '../../protocol/storage.ts'
import { type ChannelNames, endingToReport } from './channels.ts'
import { leastBound } from './default-history.ts'
import { isLossDue, type LackInputs, lacksAll, lostToPropose } from './giving-up.ts'
import type { Manifest } from './manifest.ts'
import { createStopwatch, followCalendar, readStopwatch } from './stopwatch.ts'
import {
  causeOfCompaction,
  historyBoundOf,
  keepsMuchExpired,
  PACES,
  type Paces,
  type Timing,
  type TimingInputs,
} from './timing.ts'

/** A snapshot in `archive/` or in the staging folder, with the SHA-256 of its manifest. */
export type LocalSnapshot = { manifest: Manifest; sha256: string }

export type CompactionTask =
  /** From this server's snapshot into an empty staging folder. Its result is a `LocalSnapshot`. */
  | { type: 'build'; cut: number; position: number }
  /** A later snapshot, from another server. Its result is a `LocalSnapshot`. `differs`: log DIVERGED. */
  | { type: 'fetch'; differs?: { cut: number; own: string; agreed: string } }
  | { type: 'switch'; to: LocalSnapshot }
  | { type: 'purge' }
  /** The data of a request to the service `(cut)`. */
  | { type: 'event'; body: Data }

export type SchedulerInputs = TimingInputs &
  LackInputs & {
    rank: number
    /** The processes of the live ranks. */
    instances: [rank: number, instance: string][]
    /** Whether a server runs that is no member yet. */
    isJoining: boolean
    /** Whether a backup is reading this server's files. */
    isBackingUp?: boolean
    /** Whether this server is a member that orders events. A full disk does not hinder it. */
    canWrite: boolean
    /** Whether it lacks lines that the others no longer give. */
    isBehind: boolean
    snapshot: LocalSnapshot | null
    /** Whether private files must still be purged of erased lines, which the file `private/unclean` says. */
    isUnclean: boolean
    catalog: LogCatalog
    channels: ChannelNames

    /** @returns a function that says whether every server that can write has the state that this one has now */
    track(): () => boolean
  }

export type Scheduler = Timing & {
  task: CompactionTask | null
  taskAt: number
  /** What the staging folder has. A snapshot that was fetched is agreed. */
  staged: (LocalSnapshot & { isFetched: boolean }) | null
  /** The compaction that could not be built here. */
  unbuilt: number
  failures: number
  restsUntil: number
  /** Waits until `known` can move on to a later position. */
  barrier: { position: number; isPassed(): boolean } | null
  /** Since when the next compaction has been due. */
  dueAt: number | null
}

export const createScheduler = (paces: Paces = PACES): Scheduler => ({
  paces,
  stopwatch: createStopwatch(),
  joining: null,
  startedAt: null,
  task: null,
  taskAt: 0,
  staged: null,
  unbuilt: 0,
  buildMs: 0,
  failures: 0,
  restsUntil: Number.NEGATIVE_INFINITY,
  known: 0,
  barrier: null,
  seen: { text: '', at: 0 },
  dueAt: null,
})

/** Whether `nextTask` may have anything to do. Most clusters never ask for deletion, and then need no timer. */
export const mayCompact = ({ cuts, ruledAt, open, policies }: Storage, abandonedAt = 0): boolean =>
  cuts + ruledAt + abandonedAt + open.length + policies.channels.size > 0 ||
  (policies.fallback ?? policies.builtIn) !== undefined

/** @returns null if there is nothing to do now, or if the last task has not ended */
export function nextTask(scheduler: Scheduler, inputs: SchedulerInputs): CompactionTask | null {
  const { storage, now, snapshot } = inputs
  const own = snapshot?.manifest.cut ?? 0
  const text = `${storage.cuts} ${storage.bases.at(-1)?.cut}`
  if (text !== scheduler.seen.text) Object.assign(scheduler, { seen: { text, at: now }, dueAt: null })
  scheduler.startedAt ??= now
  scheduler.joining = inputs.isJoining ? (scheduler.joining ?? { at: now, cuts: storage.cuts }) : null
  followCalendar(scheduler.stopwatch, storage, now)
  if (storage.lingering.some(({ cut }) => cut <= own))
    storage.lingering = storage.lingering.filter(({ cut }) => cut > own)
  if (scheduler.task !== null || now < scheduler.restsUntil) return null
  const agreed = storage.bases.at(-1)?.cut ?? 0
  const isCatchingUp = scheduler.staged?.isFetched === true || inputs.isBehind || agreed > own
  // A snapshot that was fetched may be ahead of the state.
  scheduler.task = isCatchingUp ? catchUp(scheduler, inputs, own) : agreed === own ? keepUp(scheduler, inputs) : null
  if (scheduler.task?.type === 'switch' && waitsForBackup(inputs)) scheduler.task = null
  scheduler.taskAt = now
  if (scheduler.task?.type === 'build' || scheduler.task?.type === 'fetch') scheduler.staged = null
  return scheduler.task
}

/**
 * A switch removes files that a backup has yet to read, and an archive cannot take back what it has begun. So the
 * switch waits, unless anybody else waits for it: a filling disk, an erasure, a new policy, a repair or another server.
 */
function waitsForBackup(inputs: SchedulerInputs): boolean {
  const { isBackingUp, storage, snapshot, isFull, grown, free, isBehind, isJoining } = inputs
  if (!isBackingUp || isFull || grown > free / 4 || isBehind || isJoining) return false
  const changedAt = Math.max(storage.ruledAt, storage.losses?.at(-1)?.n ?? 0)
  return storage.open.length + storage.lingering.length === 0 && changedAt <= (snapshot?.manifest.position ?? 0)
}

/** @param result whether the task has succeeded, or what it has put into the staging folder */
export function endTask(scheduler: Scheduler, now: number, result: LocalSnapshot | boolean): void {
  const task = scheduler.task!
  scheduler.task = null
  if (typeof result !== 'boolean') scheduler.staged = { ...result, isFetched: task.type === 'fetch' }
  if (task.type === 'build') scheduler.buildMs = now - scheduler.taskAt
  // Building and fetching take turns until one of them succeeds.
  if (task.type === 'build' || task.type === 'fetch')
    scheduler.unbuilt = task.type === 'build' && !result ? task.cut : 0
  if (task.type === 'switch') {
    scheduler.staged = null
    scheduler.unbuilt = result ? 0 : task.to.manifest.cut
  }
  if (result === false)
    scheduler.restsUntil = now + Math.min(scheduler.paces.retry * 2 ** scheduler.failures++, restOf(scheduler, task))
  else if (task.type !== 'build') scheduler.failures = 0
}

/** A build is costly. Other tasks are repeated often, because a view change may wait for them. */
const restOf = ({ paces }: Scheduler, { type }: CompactionTask): number =>
  type === 'build' ? paces.patience / 4 : paces.pause

/** Whether the build that is running is of a compaction that was given up. The caller may then end it as failed. */
export function isObsolete({ task }: Scheduler, { pending, bases }: Storage): boolean {
  return task?.type === 'build' && pending?.cut !== task.cut && !bases.some(({ cut }) => cut === task.cut)
}

/** K3: a server switches only to what a majority has reported. It builds that itself if it can. */
function catchUp(scheduler: Scheduler, { storage, isBehind }: SchedulerInputs, own: number): CompactionTask {
  const { staged } = scheduler
  if (staged?.isFetched) return { type: 'switch', to: staged }
  const next = storage.bases.find(({ after }) => after === own)
  if (isBehind || next === undefined || scheduler.unbuilt === next.cut) return { type: 'fetch' }
  if (staged?.manifest.cut !== next.cut) return { type: 'build', cut: next.cut, position: next.n }
  if (staged.sha256 === next.sha256) return { type: 'switch', to: staged }
  return { type: 'fetch', differs: { cut: next.cut, own: staged.sha256, agreed: next.sha256 } }
}

function keepUp(scheduler: Scheduler, inputs: SchedulerInputs): CompactionTask | null {
  const { storage, rank, ranks, time, canWrite } = inputs
  const { pending, receipts } = storage
  if (!canWrite) return null
  if (inputs.isUnclean) return { type: 'purge' }
  const isWrong = (waiting: readonly number[]): boolean =>
    waiting.some((waitingRank) => waitingRank === rank || !ranks.includes(waitingRank))
  if (ranks.includes(rank) && receipts.some(({ waiting }) => isWrong(waiting))) {
    const { cut } = storage.bases.at(-1)!
    return { type: 'event', body: { op: 'clean', cut, now: time, ranks: [...ranks], instances: inputs.instances } }
  }
  const proposal = proposalOf(scheduler, inputs)
  const isReported = pending?.built.some((report) => report.rank === rank)
  // K28: a server that has one of the lost blocks stays silent, and the others repair their files from it.
  const objects = pending?.lost !== undefined && !lacksAll(scheduler, inputs, pending.lost)
  const vote = pending === null || isReported || objects ? null : voteOn(scheduler, pending, inputs)
  // A build that fails again and again must not keep this server from replacing its compaction.
  if (vote !== null && (proposal === null || scheduler.unbuilt !== pending?.cut)) return vote
  return proposal && { type: 'event', body: { op: 'cut', ...proposal } }
}

function voteOn(
  { staged }: Scheduler,
  { cut, n, now }: PendingCompaction,
  { storage, time, catalog, channels }: SchedulerInputs,
): CompactionTask | null {
  if (staged?.manifest.cut !== cut) return { type: 'build', cut, position: n }
  // K10: ages count from a time that a majority has seen. An erasure may have taken away a policy that the compaction
  // follows.
  const hasLostPolicy = storage.open.some((erasure) => erasure.kind === 'channel' && erasure.n > n)
  // A calendar without ages gets them from this compaction's time, also for later policies.
  const makesAges = storage.agedAt === undefined && hasLimits(storage.policies)
  if (time < now && (hasLostPolicy || makesAges || limitsOf(storage.policies).some(({ ms }) => ms > 0))) return null
  const { isErased, erasures, kept, loss } = staged.manifest
  const ending = endingToReport(staged.manifest, catalog, storage.policies, channels)
  return {
    type: 'event',
    body: {
      op: 'built',
      cut,
      now: time,
      sha256: staged.sha256,
      ...(isErased && { erasures, kept }),
      ...(ending.length > 0 && { ending }),
      ...(loss && { loss: { gaps: loss.gaps, messages: loss.messages } }),
    },
  }
}

/** Any server may propose. The lowest rank goes first, and after a compaction that was not agreed, the next one. */
function proposalOf(scheduler: Scheduler, inputs: SchedulerInputs): Proposal | null {
  const { storage, now, rank, ranks, live, snapshot, isFull } = inputs
  passBarrier(scheduler, inputs)
  const lost = lostToPropose(scheduler, inputs)
  const cause = lost.length > 0 && isLossDue(scheduler, inputs) ? 'urgent' : causeOfCompaction(scheduler, inputs)
  if (cause === null || !ranks.includes(rank)) {
    scheduler.dueAt = null
    return null
  }
  scheduler.dueAt ??= now
  const misses = storage.misses + Number(storage.pending !== null)
  const order = [...new Set([...live, rank])].sort((a, b) => a - b)
  const place = (order.indexOf(rank) + order.length - (misses % order.length)) % order.length
  const elapsed = readStopwatch(scheduler.stopwatch, now)
  // A server that has started since the last compaction has measured less time than the others, so they go first.
  const isLast = cause === 'age' && elapsed.seen < scheduler.paces.calendar - scheduler.paces.turn
  // The others may have larger disks, and then they propose nothing.
  const turn = cause === 'space' ? scheduler.paces.turn / 10 : scheduler.paces.turn
  if (now - scheduler.dueAt < (place + (isLast ? order.length : 0)) * turn) return null
  scheduler.stopwatch.proposed = { cut: storage.cuts + 1, time: inputs.time, at: now }
  const proposal: Proposal = {
    cut: storage.cuts + 1,
    after: snapshot?.manifest.cut ?? 0,
    now: inputs.time,
    ranks: [...ranks],
    known: scheduler.known,
    // The others may have less free space than this server.
    room: Math.floor(inputs.free / 3 / 2 ** Math.min(misses, 4)),
    piece: scheduler.paces.piece,
    eager: isFull || storage.ruledAt > (snapshot?.manifest.position ?? 0) || snapshot?.manifest.next === 'more',
    elapsed,
    ...(lost.length > 0 && { lost }),
  }
  return withBound(proposal, scheduler.paces, inputs)
}

/** On a small disk, segments are small too, so that the oldest history can go as whole files. */
const SEGMENTS_IN_BOUND = 4

/** K36: adds the bound of the default history by this server's disk. */
function withBound(proposal: Proposal, paces: Paces, inputs: SchedulerInputs): Proposal {
  const bound = historyBoundOf(paces, inputs)
  if (bound === null) return proposal
  const least = leastBound(paces.piece)
  return {
    ...proposal,
    piece: Math.min(paces.piece, Math.max(least, Math.floor(bound / SEGMENTS_IN_BOUND))),
    eager: proposal.eager || keepsMuchExpired(bound, inputs),
    // After a burst, all that stays is in the live files, and must be copied before anything is freed.
    history: inputs.grown > bound ? Math.max(least, Math.min(bound, proposal.room)) : bound,
  }
}

/** K8: a server that is unaware of an erasure may accept its subject's writes. They must precede the compaction. */
function passBarrier(scheduler: Scheduler, { storage, position, track }: SchedulerInputs): void {
  // K13: the erasures of a compaction end together. So those of users do not join others that need several compactions.
  const isUnderWay = storage.open.some(({ upTo }) => upTo > 0)
  const isNext = ({ n, upTo, byUser }: Erasure): boolean => upTo === 0 && n > scheduler.known && !(byUser && isUnderWay)
  // K23: the messages for a channel that has ended must precede the compaction too.
  const hasNewEnds = !isUnderWay && (storage.policies.ended?.n ?? 0) > scheduler.known
  if (scheduler.barrier === null && (hasNewEnds || storage.open.some(isNext)))
    scheduler.barrier = { position, isPassed: track() }
  if (scheduler.barrier === null || !scheduler.barrier.isPassed()) return
  scheduler.known = scheduler.barrier.position
  scheduler.barrier = null
}
