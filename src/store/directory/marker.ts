/**
 * The marker is a small file at the top of a server's directory that keeps away releases which would misread the data.
 * It records the feature level that a program must know to use the directory. A server raises that level before it
 * stores or sends anything of a new level (invariant U2 in protocol/levels.ts). It has the name and the place of a flat
 * layout's checkpoint (upgrade/flat-layout.ts), so that every release reads it.
 */
import { readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { replaceFileSync, syncPathSync } from '../../platform/disk/atomic.ts'
import { showChecked } from '../../platform/disk/checked-json.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { isMap, parseJson } from '../../protocol/envelope.ts'
import { describeUnknownLevel, isLevel, NEWEST_LEVEL } from '../../protocol/levels.ts'
import { OLDEST_LEVEL } from '../../upgrade/levels.ts'
import { BUILTIN_CHECKPOINT_FILE, type CheckpointFile, LOG_CHECKPOINT_FILE, PLAIN_FORMAT } from './format.ts'

/** The format of a marker with the key `rules`, which is the level. */
const FORMAT_WITH_LEVEL = 6

function encodeMarker(level: number): string {
  const fields = level > OLDEST_LEVEL ? { format: FORMAT_WITH_LEVEL, rules: level } : { format: PLAIN_FORMAT }
  return showChecked({ ...fields, note: 'The *.jsonl files are public. All other data is in private/.' })
}

/** @returns the level that a marker states; null if the text is no marker */
export function readMarker(text: string): number | null {
  const value = parseJson(text)
  const level = isMap(value) && isLevel(value.rules) ? value.rules : OLDEST_LEVEL
  return text === encodeMarker(level) ? level : null
}

function markedLevelIn(directory: string, file: CheckpointFile): number | null {
  try {
    return readMarker(readFileSync(join(directory, file), 'utf8'))
  } catch {
    return null
  }
}

/** Whether a directory has the marker with this name. The name is `log.json` if etcd or RabbitMQ orders the events. */
export const hasMarker = (directory: string, file: CheckpointFile): boolean => markedLevelIn(directory, file) !== null

/** The level that a version must know to use a directory. */
export const requiredLevelOf = (directory: string): number =>
  Math.max(
    OLDEST_LEVEL,
    markedLevelIn(directory, BUILTIN_CHECKPOINT_FILE) ?? 0,
    markedLevelIn(directory, LOG_CHECKPOINT_FILE) ?? 0,
  )

/** @throws {StartError} if this version does not know the level */
export function refuseUnknownLevel(directory: string, level: number): void {
  if (level > NEWEST_LEVEL) throw new StartError(`${directory}: ${describeUnknownLevel(level, NEWEST_LEVEL)}`)
}

/**
 * Makes sure that a directory durably has an engine's marker with at least this level. It blocks, so that nothing of
 * that level is stored or sent earlier.
 */
export function putMarker(directory: string, file: CheckpointFile, level: number = OLDEST_LEVEL): void {
  refuseUnknownLevel(directory, level)
  if ((markedLevelIn(directory, file) ?? 0) >= level) return
  const temporary = join(privateFolder(directory), 'marker')
  replaceFileSync(temporary, encodeMarker(level))
  renameSync(temporary, join(directory, file))
  syncPathSync(directory)
}
