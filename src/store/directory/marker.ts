/**
 * The marker at the top of a server's directory keeps away versions that would misread the directory. It has the name
 * of the engine's checkpoint (`server.json` or `log.json`), and states a format and the server's pledge (U2).
 */
import { readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { replaceFileSync, syncPathSync } from '../../platform/disk/atomic.ts'
import { showChecked } from '../../platform/disk/checked-json.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { isMap, parseJson } from '../../protocol/envelope.ts'
import { describeUnknownLevel, isLevel, LEVELS, NEWEST_LEVEL } from '../../protocol/levels.ts'
import { type CheckpointFile, FOLLOWER_FILE, PLAIN_FORMAT, SAVED_FILE } from './format.ts'

/** The format of a marker with `rules`. Versions that know only the first level refuse it. */
const PLEDGED_FORMAT = 6

function showMarker(level: number): string {
  const stated = level > LEVELS.first ? { format: PLEDGED_FORMAT, rules: level } : { format: PLAIN_FORMAT }
  return showChecked({ ...stated, note: 'The *.jsonl files are public. All other data is in private/.' })
}

/** @returns the level that a marker states; null if the text is no marker */
export function readMarker(text: string): number | null {
  const value = parseJson(text)
  const level = isMap(value) && isLevel(value.rules) ? value.rules : LEVELS.first
  return text === showMarker(level) ? level : null
}

function markerIn(directory: string, file: CheckpointFile): number | null {
  try {
    return readMarker(readFileSync(join(directory, file), 'utf8'))
  } catch {
    return null
  }
}

/** Whether a directory has the marker of an engine. */
export const hasMarker = (directory: string, file: CheckpointFile): boolean => markerIn(directory, file) !== null

/** The level that a version must know to use a directory. */
export const pledgeOf = (directory: string): number =>
  Math.max(LEVELS.first, markerIn(directory, SAVED_FILE) ?? 0, markerIn(directory, FOLLOWER_FILE) ?? 0)

/** @throws {StartError} if this version does not know the level */
export function refuseUnknownLevel(directory: string, level: number): void {
  if (level > NEWEST_LEVEL) throw new StartError(`${directory}: ${describeUnknownLevel(level, NEWEST_LEVEL)}`)
}

/**
 * Makes sure that a directory durably has an engine's marker with at least this level. It blocks, so that nothing of
 * that level is stored or sent earlier.
 */
export function putMarker(directory: string, file: CheckpointFile, level: number = LEVELS.first): void {
  refuseUnknownLevel(directory, level)
  if ((markerIn(directory, file) ?? 0) >= level) return
  const written = join(privateFolder(directory), 'marker')
  replaceFileSync(written, showMarker(level))
  renameSync(written, join(directory, file))
  syncPathSync(directory)
}
