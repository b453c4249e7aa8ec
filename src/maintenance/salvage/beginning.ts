/** Finds the newest state that is whole, from which the fold begins (N2). */

import { NEWLINE, parseLine } from '../../core/records/lines.ts'
import { BLOCK_BYTES } from '../../core/records/sums.ts'
import { createWindow, WINDOW_POSITIONS, type Window } from '../../core/writes/window.ts'
import { inCluster } from '../../protocol/levels.ts'
import type { Cluster } from '../../protocol/replica.ts'
import type { Application } from '../../protocol/service.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import type { State } from '../../services/index.ts'
import { readStateFile } from '../../store/compaction/state-file.ts'
import { splitStateCache, stateCachePath } from '../../store/directory/state-cache-file.ts'
import { type CheckedFile, readAll, readCorrected } from './blocks.ts'
import type { Survey } from './survey.ts'

export type Beginning = {
  state: State
  /** The position of the state. It is 0, and before the snapshot, if the snapshot's state is lost. */
  stateAt: number
  window: Window
  windowAt: number
  /** The snapshot's position; 0 without one. */
  snapshotAt: number
}

export function findBeginning(survey: Survey, app: Application<State>, cluster: Cluster): Beginning {
  const stored = survey.stateFile && unlessDamaged(() => readStored(app, survey.stateFile!))
  const snapshotAt = survey.manifest?.position ?? stored?.stateAt ?? guessSnapshotPosition(survey)
  const cached = unlessDamaged(() => {
    const { head, body } = splitStateCache(readAll(stateCachePath(survey.directory)))
    const isUsable = head.position >= snapshotAt && head.format <= app.stateCodec.format
    return isUsable ? { state: restoreState(app, body), stateAt: head.position } : null
  })
  const state = inCluster(app.create(), cluster)
  return { state, stateAt: 0, window: createWindow(WINDOW_POSITIONS), windowAt: 0, snapshotAt, ...stored, ...cached }
}

function unlessDamaged<T>(read: () => T): T | null {
  try {
    return read()
  } catch (error) {
    // A file that this user may not read is not damaged.
    if ((error as NodeJS.ErrnoException).syscall !== undefined) throw error
    return null
  }
}

function restoreState(app: Application<State>, bytes: Uint8Array): State {
  const state = app.create()
  app.stateCodec.restore(bytes, state)
  return state
}

/** Most of a state file is usually its id window, which the lines can supply. */
function readStored(app: Application<State>, file: CheckedFile): (Partial<Beginning> & { stateAt: number }) | null {
  const bytes = readCorrected(file, 0, file.covered || file.size)
  if (file.wrong.size === 0) {
    const { state, window, checkpoint } = readStateFile(app, bytes, WINDOW_POSITIONS)
    return { state: state as State, stateAt: checkpoint.position, window, windowAt: checkpoint.position }
  }
  const windowStart = bytes.indexOf(NEWLINE) + 1
  const { checkpoint, windowBytes } = JSON.parse(bytes.toString('utf8', 0, windowStart))
  const stateStart = windowStart + windowBytes
  if ([...file.wrong].some((at) => at < windowStart || at + BLOCK_BYTES > stateStart)) return null
  return { state: restoreState(app, bytes.subarray(stateStart)), stateAt: checkpoint.position }
}

/** Without manifest and state, the position is that of the compaction's event, and at least that of any segment. */
function guessSnapshotPosition({ parts, cut }: Survey): number {
  const live = parts.get(CUTS_LOG)?.at(-1)
  const texts = cut === 0 || live === undefined ? [] : readAll(live.path).toString().split('\n')
  const event = texts.map((text) => parseLine(text, CUTS_LOG)).find((line) => line?.body.cut === cut)
  return Math.max(event?.n ?? 0, ...[...parts.values()].map((own) => own.at(-1)!.first - 1))
}
