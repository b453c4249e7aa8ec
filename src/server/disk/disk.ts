/** Tells the engine which writes the disks allow, and the operator when this one is full or will be. */
import { everySecond } from '../../platform/base/every-second.ts'
import { commandName } from '../../platform/base/installation.ts'
import { measure } from '../../platform/metrics/measure.ts'
import { DISK_WARNING_MS, type DiskState, type DiskStatus, describeForecast } from '../../protocol/disk.ts'
import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import type { ServerState } from '../../protocol/status.ts'
import { NO_NEEDS, type SpaceNeeds, type SpaceWatch, watchSpace } from '../../store/directory/disk-full.ts'
import type { ServerContext } from '../context.ts'
import type { Engine } from '../engine.ts'
import type { Server } from '../ref/mending.ts'
import { createStateToTell } from './borrowing.ts'
import { HOUR_MS } from './forecast.ts'
import { openDiskHistory } from './history.ts'
import { needsOf, roomForSwitch } from './needs.ts'
import { connectOtherDisks } from './others.ts'
import { type DiskNote, judgeDisks, type Verdict } from './verdict.ts'

const WARN_AGAIN_MS = 6 * HOUR_MS
const MEMBER_STATES: readonly ServerState[] = ['installed', 'frozen', 'following']

export type Disks = {
  /** This server's own disk. */
  space: SpaceWatch
  verdict(): Verdict
  status(): DiskStatus
  /** Answers another server's note with this one's. */
  answer(data: Data): Data | Refusal
  stop(): void
}

type DiskHost = {
  rank: number
  directory: string
  engine(): Engine | null
  others(): Server[]
  isStuck(): boolean
  fatal(why: string): void
}

export async function watchDisks(context: ServerContext, host: DiskHost): Promise<Disks> {
  const [{ logger }, { rank, directory }] = [context, host]
  const history = await openDiskHistory(directory)
  const opened = () => host.engine()?.opened() ?? null
  let verdict: Verdict = { state: 'room', free: Number.POSITIVE_INFINITY }
  let needs = { ...NO_NEEDS, position: -1 }
  let forSwitch = 0
  let warnAt = 0
  const stateToTell = createStateToTell()

  const readNeeds = async (): Promise<SpaceNeeds> => {
    const open = opened()
    if (open === null) return needs
    const [position, { archive }] = [open.position(), open.snapshots]
    if (position !== needs.position)
      needs = { ...needsOf(open.state, position, archive.manifest?.snapshot.bytes ?? 0), position }
    forSwitch = await roomForSwitch(open.state.storage, open.snapshots).catch(() => forSwitch)
    // As a part of `compaction`, these bytes would count twice while they are copied, and stop the workers.
    return { ...needs, drain: needs.drain + forSwitch }
  }
  const judge = (): void => {
    const [before, notes] = [verdict.state, others.notes()]
    verdict = judgeDisks(
      { rank, state: space.state, free: space.free },
      notes,
      opened()?.ranks() ?? { ranks: [], live: [] },
    )
    if (verdict.state === before) return
    const servers = notes.filter(({ state }) => state !== 'room').map((one) => one.rank)
    if (before === 'room' && !space.isFull) logger.warn({ servers }, 'producers wait for disk space on another server')
    host.engine()?.onDisk(verdict.state)
  }
  const isCompacting = (): boolean => {
    const { state, snapshots } = opened()!
    const [{ pending, bases }, { snapshotId: base, isSwitching }] = [state.storage, snapshots.archive]
    return pending !== null || isSwitching || (bases.at(-1)?.cut ?? 0) > (base?.cut ?? 0)
  }
  /** A server that is starting says nothing, so its last note stands. */
  const ownNote = (): DiskNote | null => {
    if (opened() == null || needs.position < 0) return null
    const state = stateToTell(space, isCompacting(), performance.now())
    if (state === 'full' && !MEMBER_STATES.includes(host.engine()!.status().state)) return null
    return { rank, state, free: space.free, isStuck: host.isStuck() }
  }
  const update = (): void => {
    judge()
    const own = ownNote()
    if (own !== null) others.exchange(own)
  }
  const onChange = (state: DiskState, freeBytes: number): void => {
    const fields = { directory, freeBytes }
    if (state === 'room') logger.tell('info', 'the disk has room again', fields)
    else if (state === 'full') logger.error(fields, 'the disk is full: producers wait, and workers go on')
    else logger.error(fields, 'the disk is full: writes are refused until there is room')
    update()
  }
  const status = (): DiskStatus => {
    const ms = history.fullInMs()
    if (space.isFull) return { diskFull: true, diskExhausted: space.state === 'exhausted' }
    return { diskFull: false, ...(ms !== null && ms < DISK_WARNING_MS && { diskFullInMs: ms }) }
  }
  const lookAhead = (): void => {
    if (space.headroom === null || needs.position < 0) return
    // The default history makes room by itself, so its growth fills no disk.
    void history.note(Date.now(), space.headroom + (opened()?.snapshots.archive.manifest?.history ?? 0))
    const { diskFullInMs } = status()
    if (diskFullInMs === undefined || performance.now() < warnAt) return
    warnAt = performance.now() + WARN_AGAIN_MS
    const remedy = `enlarge it, or see ${commandName()} storage and ${commandName()} keep`
    logger.warn({ directory, freeBytes: space.free }, `the disk ${describeForecast(diskFullInMs)}; ${remedy}`)
  }

  const others = connectOtherDisks(context, host.others, judge)
  const onFailure = (error: Error): void => host.fatal(`${directory} cannot be used: ${error.message}`)
  const space = watchSpace(directory, onChange, onFailure, readNeeds)
  const stopLooking = everySecond(() => {
    update()
    lookAhead()
  })
  measure(() => {
    const ms = history.fullInMs()
    return { disk_full_in_seconds: ms === null || space.isFull ? undefined : ms / 1000 }
  })
  return {
    space,
    verdict: () => verdict,
    status,
    answer: (data) =>
      others.take(data) ? (ownNote() ?? {}) : refuse('bad_request', 'disk needs the fields rank, state and free'),
    stop() {
      stopLooking()
      space.stop()
      others.close()
    },
  }
}
