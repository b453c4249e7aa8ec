/** Shows the scheduler what the server sees, and runs one of its tasks at a time. */

import { isRetriable } from '../../protocol/errors.ts'
import { firstLine } from '../../protocol/service.ts'
import { hasLimits } from '../../protocol/storage.ts'
import {
  type CompactionTask,
  createScheduler,
  endTask,
  isObsolete,
  type LocalSnapshot,
  mayCompact,
  nextTask,
  type Scheduler,
  type SchedulerInputs,
} from '../../store/compaction/scheduler.ts'
import { Refused } from '../own-request.ts'
import { headroomOf } from './headroom.ts'
import type { StorageHost } from './host.ts'
import type { OpenDirectory } from './open-directory.ts'
import { runTask } from './tasks.ts'
import { watchJumps } from './time.ts'

/** While a compaction is under way or wanted, the scheduler looks this long after a step or a task. */
const LOOK_MS = 40
/** Otherwise it looks right after a step, but at most this often. An idle core makes a step twice a second. */
const QUIET_LOOK_MS = 200

/** A backup that has asked for nothing for this long has failed, or its pipe is stuck. */
const BACKUP_PAUSE_MS = 120_000

const FAILED: Readonly<Record<CompactionTask['type'], string>> = {
  build: 'a cut could not be built',
  fetch: 'the files of a snapshot could not be fetched',
  switch: 'the files could not be switched to a cut',
  purge: 'the traces of an erasure could not be removed',
  event: 'an event about a compaction could not be made',
}

export type Compactor = {
  /** Call this after each step of the core. */
  wake(): void
  /** Whether it has failed to reach a snapshot on which the others have agreed. */
  isStuck(): boolean
  /** Gives up the task that is running. */
  endTask(): Promise<void>
  /** The same, and begins no other. The engine may stop when this has resolved. */
  stop(): Promise<void>
}

/** Whether a compaction is under way, or the next one is known to remove lines. */
function isRemoving({ state, snapshots }: OpenDirectory, abandonedAt: number): boolean {
  const { pending, open, policies, ruledAt, bases: agreed } = state.storage
  const { cut = 0, position = 0, next = 'settled', piecesDueAt = 0 } = snapshots.archive.manifest ?? {}
  const isUnderWay = pending !== null || (agreed.at(-1)?.cut ?? 0) > cut
  return (
    isUnderWay ||
    open.length > 0 ||
    abandonedAt > position ||
    (piecesDueAt > 0 && (next === 'more' || next === 'stuck')) ||
    (hasLimits(policies) && (ruledAt > position || next === 'more' || next === 'stuck'))
  )
}

export function startCompactor(host: StorageHost): Compactor {
  const { context, engine, rank, space, disks } = host
  let kept: { opened: OpenDirectory; scheduler: Scheduler } | null = null
  let running: { giveUp: AbortController; ended: Promise<void> } | null = null
  let isLooking = false
  let lookedAt = Number.NEGATIVE_INFINITY
  let isStopped = false
  let savesRoom = false
  const lookForJump = watchJumps(host)

  const abandonedAt = ({ state }: OpenDirectory): number => host.app.compactable?.abandonedAt(state) ?? 0
  const hasWork = (opened: OpenDirectory): boolean =>
    mayCompact(opened.state.storage, abandonedAt(opened)) ||
    opened.isBehind() ||
    opened.snapshots.archive.remnants.size > 0

  const inputsOf = (opened: OpenDirectory, free: number): SchedulerInputs => ({
    now: performance.now(),
    time: context.time.agreed(),
    rank,
    ...opened.ranks(),
    storage: opened.state.storage,
    catalog: host.app.catalog,
    channels: opened.state.channels,
    abandonedAt: abandonedAt(opened),
    position: opened.position(),
    canWrite: opened.canWrite(),
    isBehind: opened.isBehind(),
    isBackingUp: host.backup.askedAt !== null && performance.now() < host.backup.askedAt + BACKUP_PAUSE_MS,
    ...opened.snapshots.schedulerInputs,
    free: Math.min(free, disks.verdict().free),
    isFull: disks.verdict().state !== 'room',
    headroom: headroomOf(host, opened, free),
    track: () => engine.trackReplication(),
  })

  const run = async (
    opened: OpenDirectory,
    scheduler: Scheduler,
    task: CompactionTask,
    signal: AbortSignal,
  ): Promise<void> => {
    let result: LocalSnapshot | boolean = false
    try {
      result = await runTask(host, opened, task, signal)
    } catch (error) {
      // An event is refused during a view change, or while no quorum is there. Other lines tell of that.
      const isExpected = signal.aborted || (error instanceof Refused && isRetriable(error.refusal.code))
      if (!isExpected) context.warn(`${FAILED[task.type]}; trying again`, { why: firstLine(error) })
    }
    endTask(scheduler, performance.now(), result)
    running = null
    lookSoon()
  }

  const look = (free: number | undefined): void => {
    isLooking = false
    lookedAt = performance.now()
    const opened = engine.opened()
    if (running !== null && (opened !== kept!.opened || isObsolete(kept!.scheduler, opened.state.storage)))
      running.giveUp.abort()
    if (isStopped || opened === null || free === undefined) return
    if (opened !== kept?.opened) {
      if (running !== null) return
      kept = { opened, scheduler: createScheduler() }
      opened.snapshots.followCompactions({
        pending: () => opened.state.storage.pending,
        free: () => (space.isFull ? 0 : (space.free ?? 0)),
      })
    }
    // The room that is saved may end the disk's being full. It must not be taken back before the compactions have used
    // it.
    savesRoom = (savesRoom || space.isFull) && isRemoving(opened, abandonedAt(opened))
    opened.saveRoom?.(savesRoom)
    lookForJump(opened)
    const task = nextTask(kept.scheduler, inputsOf(opened, free))
    if (task === null) return
    const giveUp = new AbortController()
    running = { giveUp, ended: run(opened, kept.scheduler, task, giveUp.signal) }
  }

  const lookSoon = (): void => {
    if (isLooking || isStopped) return
    isLooking = true
    // If the directory is gone, the watch on the disk's space ends the server.
    const readFree = async (): Promise<number | undefined> => engine.opened()?.snapshots.free()
    setTimeout(() => readFree().then(look, () => look(undefined)), LOOK_MS).unref()
  }

  /** Whether nobody waits for this server's compactions, so that only growth or age can call for the next one. */
  const isQuiet = (opened: OpenDirectory): boolean =>
    !space.isFull &&
    !opened.isBehind() &&
    !isRemoving(opened, abandonedAt(opened)) &&
    opened.state.storage.receipts.every(({ waiting }) => waiting.length === 0)

  const wake = (): void => {
    if (isLooking || isStopped) return
    if (running !== null) return lookSoon()
    const opened = engine.opened()
    if (opened === null || !hasWork(opened)) return
    if (!isQuiet(opened) || space.headroom === null) return lookSoon()
    if (performance.now() < lookedAt + QUIET_LOOK_MS) return
    // The watch on the disk's space has a recent figure, so this look needs neither a timer nor a system call.
    isLooking = true
    setImmediate(() => look(space.free))
  }

  const giveUp = async (): Promise<void> => {
    running?.giveUp.abort()
    await running?.ended
  }
  return {
    wake,
    isStuck() {
      if (kept === null || kept.scheduler.failures === 0) return false
      const { state, snapshots } = kept.opened
      return (state.storage.bases.at(-1)?.cut ?? 0) > (snapshots.archive.snapshotId?.cut ?? 0)
    },
    endTask: giveUp,
    stop() {
      isStopped = true
      return giveUp()
    },
  }
}
