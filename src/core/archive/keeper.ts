/**
 * The keeper decides what a server does next about cuts. It remembers nothing that a restart would need. The caller
 * asks `nextTask` several times a second and after each task, carries the task out, and calls `endTask`.
 */
import type { Data } from '../../protocol/envelope.ts'
import { type Cut, hasLimits, limitsOf, type Proposal, type Storage } from '../../protocol/storage.ts'
import type { Manifest } from './manifest.ts'

/** A base in `archive/` or in the staging folder, with the SHA-256 of its manifest. */
export type Local = { manifest: Manifest; sha256: string }

export type Task =
  /** From this server's base into an empty staging folder. Its result is a `Local`. */
  | { type: 'build'; cut: number; position: number }
  /** A later base than this server's, from another server. Its result is a `Local`. `differs`: log DIVERGED. */
  | { type: 'fetch'; differs?: { cut: number; own: string; agreed: string } }
  | { type: 'switch'; to: Local }
  | { type: 'purge' }
  /** The data of a request to the service `(cut)`. */
  | { type: 'event'; body: Data }

export type Sight = {
  /** A monotonic time, and the time on which the servers agree, ms. */
  now: number
  time: number
  rank: number
  /** The ranks that count for a majority, and those that take requests now. */
  ranks: readonly number[]
  live: readonly number[]
  storage: Storage
  position: number
  /** Whether this server is a member that orders events. A full disk does not hinder it. */
  canWrite: boolean
  /** Whether it lacks lines that the others no longer give. */
  isBehind: boolean
  base: Local | null
  /** Whether `private/unclean` exists. */
  isUnclean: boolean
  /** The bytes that the live files have after the base, without `cuts.jsonl`. */
  grown: number
  free: number
  isFull: boolean
  /** @returns a function that says whether every server that can write has the state that this one has now */
  track(): () => boolean
}

/** Sizes in bytes and times in ms. The simulator uses small ones. */
export const PACES = {
  piece: 32 << 20,
  /** The least time between two cuts, and that after fewer than `much` bytes, or after a cut that had no room. */
  pause: 1000,
  quietPause: 10_000,
  much: 4 << 20,
  stuckPause: 60_000,
  /** The time between two cuts for the sake of ages. */
  calendar: 3_600_000,
  /** A cut that is not agreed after this time is replaced. It doubles each time. */
  patience: 30_000,
  /** How long each server leaves a cut that is due to the one before it. */
  turn: 3000,
  /** The pause after a task has failed. It doubles up to `stuckPause`. */
  retry: 250,
}
export type Paces = typeof PACES

export type Keeper = {
  readonly paces: Paces
  task: Task | null
  taskAt: number
  /** What the staging folder has. A base that was fetched is agreed. */
  staged: (Local & { isFetched: boolean }) | null
  /** The cut that could not be built here. */
  unbuilt: number
  buildMs: number
  failures: number
  restsUntil: number
  /** Every server that can write has ordered `known`. `barrier` waits until that holds for a later position. */
  known: number
  barrier: { position: number; isPassed(): boolean } | null
  /** The last cut and base that were seen, and since when; and since when the next cut has been due. */
  seen: { text: string; at: number }
  dueAt: number | null
}

export const createKeeper = (paces: Paces = PACES): Keeper => ({
  paces,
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
export const isKeeping = ({ cuts, ruledAt, open, rules }: Storage): boolean =>
  cuts + ruledAt + open.length + rules.channels.size > 0

/** @returns null if there is nothing to do now, or if the last task has not ended */
export function nextTask(k: Keeper, sight: Sight): Task | null {
  const { storage, now, base } = sight
  const own = base?.manifest.cut ?? 0
  const text = `${storage.cuts} ${storage.bases.at(-1)?.cut}`
  if (text !== k.seen.text) Object.assign(k, { seen: { text, at: now }, dueAt: null })
  if (storage.lingering.some(({ cut }) => cut <= own))
    storage.lingering = storage.lingering.filter(({ cut }) => cut > own)
  if (k.task !== null || now < k.restsUntil) return null
  const agreed = storage.bases.at(-1)?.cut ?? 0
  const isCatchingUp = k.staged?.isFetched === true || sight.isBehind || agreed > own
  // A base that was fetched may be ahead of the state.
  k.task = isCatchingUp ? catchUp(k, sight, own) : agreed === own ? keepUp(k, sight) : null
  k.taskAt = now
  if (k.task?.type === 'build' || k.task?.type === 'fetch') k.staged = null
  return k.task
}

/** @param result whether the task has succeeded, or what it has put into the staging folder */
export function endTask(k: Keeper, now: number, result: Local | boolean): void {
  const task = k.task!
  k.task = null
  if (typeof result !== 'boolean') k.staged = { ...result, isFetched: task.type === 'fetch' }
  if (task.type === 'build') k.buildMs = now - k.taskAt
  // Building and fetching take turns until one of them succeeds.
  if (task.type === 'build' || task.type === 'fetch') k.unbuilt = task.type === 'build' && !result ? task.cut : 0
  if (task.type === 'switch') {
    k.staged = null
    k.unbuilt = result ? 0 : task.to.manifest.cut
  }
  if (result === false) k.restsUntil = now + Math.min(k.paces.retry * 2 ** k.failures++, restOf(k, task))
  else if (task.type !== 'build') k.failures = 0
}

/** A build is costly. Other tasks are repeated often, because a view change may wait for them. */
const restOf = ({ paces }: Keeper, { type }: Task): number => (type === 'build' ? paces.patience / 4 : paces.pause)

/** Whether the build that is running is of a cut that was given up. The caller may then end it as failed. */
export function isObsolete({ task }: Keeper, { pending, bases }: Storage): boolean {
  return task?.type === 'build' && pending?.cut !== task.cut && !bases.some(({ cut }) => cut === task.cut)
}

/** K3: a server switches only to what a majority has reported. It builds that itself if it can. */
function catchUp(k: Keeper, { storage, isBehind }: Sight, own: number): Task {
  const { staged } = k
  if (staged?.isFetched) return { type: 'switch', to: staged }
  const next = storage.bases.find(({ after }) => after === own)
  if (isBehind || next === undefined || k.unbuilt === next.cut) return { type: 'fetch' }
  if (staged?.manifest.cut !== next.cut) return { type: 'build', cut: next.cut, position: next.n }
  if (staged.sha256 === next.sha256) return { type: 'switch', to: staged }
  return { type: 'fetch', differs: { cut: next.cut, own: staged.sha256, agreed: next.sha256 } }
}

function keepUp(k: Keeper, sight: Sight): Task | null {
  const { storage, rank, ranks, time, canWrite } = sight
  const { pending, receipts } = storage
  if (!canWrite) return null
  if (sight.isUnclean) return { type: 'purge' }
  const isWrong = (waiting: readonly number[]): boolean => waiting.some((one) => one === rank || !ranks.includes(one))
  if (ranks.includes(rank) && receipts.some(({ waiting }) => isWrong(waiting)))
    return { type: 'event', body: { op: 'clean', cut: storage.bases.at(-1)!.cut, now: time, ranks: [...ranks] } }
  const proposal = proposalOf(k, sight)
  const isReported = pending?.built.some((one) => one.rank === rank)
  const vote = pending === null || isReported ? null : voteOn(k, pending, sight)
  // A build that fails again and again must not keep this server from replacing its cut.
  if (vote !== null && (proposal === null || k.unbuilt !== pending?.cut)) return vote
  return proposal && { type: 'event', body: { op: 'cut', ...proposal } }
}

function voteOn({ staged }: Keeper, { cut, n, now }: Cut, { storage, time }: Sight): Task | null {
  if (staged?.manifest.cut !== cut) return { type: 'build', cut, position: n }
  // K10: ages count from a time that a majority has seen. An erasure may have taken away a rule that the cut follows.
  const hasLostRule = storage.open.some((erasure) => erasure.kind === 'channel' && erasure.n > n)
  if (time < now && (hasLostRule || limitsOf(storage.rules).some(({ ms }) => ms > 0))) return null
  const { isErased, erasures } = staged.manifest
  return { type: 'event', body: { op: 'built', cut, now: time, sha256: staged.sha256, ...(isErased && { erasures }) } }
}

/** Any server may propose. The lowest rank goes first, and after a cut that was not agreed, the next one. */
function proposalOf(k: Keeper, sight: Sight): Proposal | null {
  const { storage, now, rank, ranks, live, base, isFull } = sight
  passBarrier(k, sight)
  if (!isDue(k, sight) || !ranks.includes(rank)) {
    k.dueAt = null
    return null
  }
  k.dueAt ??= now
  const misses = storage.misses + Number(storage.pending !== null)
  const order = [...new Set([...live, rank])].sort((a, b) => a - b)
  const place = (order.indexOf(rank) + order.length - (misses % order.length)) % order.length
  if (now - k.dueAt < place * k.paces.turn) return null
  return {
    cut: storage.cuts + 1,
    after: base?.manifest.cut ?? 0,
    now: sight.time,
    ranks: [...ranks],
    known: k.known,
    // The others may have less room than this server.
    room: Math.floor(sight.free / 3 / 2 ** Math.min(misses, 4)),
    piece: k.paces.piece,
    eager: isFull || storage.ruledAt > (base?.manifest.position ?? 0) || base?.manifest.next === 'more',
  }
}

/** K8: a server that does not know of an erasure may still accept its subject's writes. They must precede the cut. */
function passBarrier(k: Keeper, { storage, position, track }: Sight): void {
  if (k.barrier === null && storage.open.some(({ n, upTo }) => upTo === 0 && n > k.known))
    k.barrier = { position, isPassed: track() }
  if (k.barrier === null || !k.barrier.isPassed()) return
  k.known = k.barrier.position
  k.barrier = null
}

function isDue({ paces, seen, known, buildMs }: Keeper, { storage, now, time, base, grown, isFull }: Sight): boolean {
  const since = now - seen.at
  if (storage.pending !== null)
    return since >= Math.max(Math.min(paces.patience * 2 ** storage.misses, paces.calendar), 3 * buildMs)
  if (storage.cuts > 0 && since < paces.pause) return false
  const { next = 'settled', position = 0, slack = 0 } = base?.manifest ?? {}
  const isRuled = hasLimits(storage.rules)
  if (storage.open.some(({ n, upTo }) => upTo === 0 && n <= known) || (isRuled && storage.ruledAt > position))
    return true
  if (next === 'stuck') return since >= paces.stuckPause
  if (next === 'more' || storage.open.some(({ upTo }) => upTo > 0)) return true
  if (!isRuled) return false
  if (grown > 0 && grown >= slack) return grown >= paces.much || since >= paces.quietPause
  if (next === 'settled' && grown === 0) return false
  if (isFull && since >= paces.stuckPause) return true
  const age = time - (storage.bases.at(-1)?.time ?? 0)
  // The time of the base may come from a clock that is ahead.
  return (age < 0 ? since : age) >= paces.calendar
}
