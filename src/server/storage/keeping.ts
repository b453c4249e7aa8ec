/** Shows the keeper what the server sees, and runs one of its tasks at a time. */
import {
  createKeeper,
  endTask,
  isKeeping,
  isObsolete,
  type Keeper,
  type Local,
  nextTask,
  type Sight,
  type Task,
} from '../../compaction/keeper.ts'
import { isRetriable } from '../../protocol/errors.ts'
import { firstLine } from '../../protocol/service.ts'
import { hasLimits } from '../../protocol/storage.ts'
import { Refused } from '../own-request.ts'
import type { Site } from './site.ts'
import type { Storing } from './storing.ts'
import { runTask } from './tasks.ts'
import { watchJumps } from './time.ts'

/** The keeper looks this long after a step or a task. An idle core makes a step twice a second. */
const LOOK_MS = 40

const FAILED: Readonly<Record<Task['type'], string>> = {
  build: 'a cut could not be built',
  fetch: 'the files of a cut could not be fetched',
  switch: 'the files could not be switched to a cut',
  purge: 'the traces of an erasure could not be removed',
  event: 'an event about a cut could not be made',
}

export type Keeping = {
  /** Call this after each step of the core. */
  wake(): void
  /** Gives up the task that is running. */
  endTask(): Promise<void>
  /** The same, and begins no other. The engine may stop when this has resolved. */
  stop(): Promise<void>
}

/** Whether a cut is under way, or the next one is known to remove lines. */
function isRemoving({ state, bases }: Storing): boolean {
  const { pending, open, rules, ruledAt, bases: agreed } = state.storage
  const { cut = 0, position = 0, next = 'settled' } = bases.archive.manifest ?? {}
  const isUnderWay = pending !== null || (agreed.at(-1)?.cut ?? 0) > cut
  return (
    isUnderWay || open.length > 0 || (hasLimits(rules) && (ruledAt > position || next === 'more' || next === 'stuck'))
  )
}

export function startKeeping(site: Site): Keeping {
  const { context, engine, rank, space } = site
  let kept: { storing: Storing; keeper: Keeper } | null = null
  let running: { giveUp: AbortController; ended: Promise<void> } | null = null
  let isLooking = false
  let isStopped = false
  let savesRoom = false
  const lookForJump = watchJumps(site)

  const sightOf = (storing: Storing, free: number): Sight => ({
    now: performance.now(),
    time: context.time.agreed(),
    rank,
    ...storing.ranks(),
    level: storing.state.level,
    storage: storing.state.storage,
    position: storing.position(),
    canWrite: storing.canWrite(),
    isBehind: storing.isBehind(),
    ...storing.bases.sight,
    free,
    isFull: space.isFull,
    track: () => engine.trackReplication(),
  })

  const run = async (storing: Storing, keeper: Keeper, task: Task, signal: AbortSignal): Promise<void> => {
    let result: Local | boolean = false
    try {
      result = await runTask(site, storing, task, signal)
    } catch (error) {
      // An event is refused during a view change, or while no quorum is there. Other lines tell of that.
      const isExpected = signal.aborted || (error instanceof Refused && isRetriable(error.refusal.code))
      if (!isExpected) context.complain(`${FAILED[task.type]}; trying again`, { why: firstLine(error) })
    }
    endTask(keeper, performance.now(), result)
    running = null
    wake()
  }

  const look = async (): Promise<void> => {
    // If the directory is gone, the watch on the disk's space ends the server.
    const free = await engine
      .storing()
      ?.bases.free()
      .catch(() => undefined)
    isLooking = false
    const storing = engine.storing()
    if (running !== null && (storing !== kept!.storing || isObsolete(kept!.keeper, storing.state.storage)))
      running.giveUp.abort()
    if (isStopped || storing === null || free === undefined) return
    if (storing !== kept?.storing) {
      if (running !== null) return
      kept = { storing, keeper: createKeeper() }
    }
    // The room that is saved may end the disk's being full. It must not be taken back before the cuts have used it.
    savesRoom = (savesRoom || space.isFull) && isRemoving(storing)
    storing.saveRoom?.(savesRoom)
    lookForJump(storing)
    const task = nextTask(kept.keeper, sightOf(storing, free))
    if (task === null) return
    const giveUp = new AbortController()
    running = { giveUp, ended: run(storing, kept.keeper, task, giveUp.signal) }
  }

  const wake = (): void => {
    if (isLooking || isStopped) return
    const storing = engine.storing()
    if (running === null && (storing === null || !(isKeeping(storing.state.storage) || storing.isBehind()))) return
    isLooking = true
    setTimeout(look, LOOK_MS).unref()
  }

  const giveUp = async (): Promise<void> => {
    running?.giveUp.abort()
    await running?.ended
  }
  return {
    wake,
    endTask: giveUp,
    stop() {
      isStopped = true
      return giveUp()
    },
  }
}
