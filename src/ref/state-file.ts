/** Reads and writes ref's state, `data/ref/ref_servers.json`. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Persisted, readPersisted } from '../core/ref/state.ts'
import { salvageCommand } from '../platform/base/installation.ts'
import { StartError } from '../platform/base/start-error.ts'
import { replaceFile, replaceFileSync } from '../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../platform/disk/checked-json.ts'

/** The format of the file. Early versions did not write it. */
const FORMAT = 1
const SLOW_MS = 200

export const stateFile = (directory: string): string => join(directory, 'ref_servers.json')

/**
 * Reads the state; null if there is none yet.
 * @throws {StartError} if the file is damaged. It decides which servers are members, so guessing would be worse than
 * not starting.
 */
export function loadState(path: string): Persisted | null {
  let text: string
  try {
    text = readFileSync(path, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw new StartError(`${path} cannot be read: ${(error as Error).message}`)
  }
  try {
    const value = readChecked(text)
    const { format = FORMAT } = value as { format?: unknown }
    if (Number(format) > FORMAT)
      throw new StartError(`${path} has format ${format}, of a newer version; this one knows formats up to ${FORMAT}`)
    return readPersisted(value)
  } catch (error) {
    if (error instanceof StartError) throw error
    const why = (error as Error).message.replace(/\s+/g, ' ')
    throw new StartError(
      `${path} is damaged: ${why}. Put a good copy in its place, or move it away: ref then learns the state from the servers. For a single node, this does it: ${salvageCommand()}`,
    )
  }
}

/** Writes the state. It is durable when this returns. */
export const saveState = (path: string, state: Persisted): void => replaceFileSync(path, textOf(state))

/**
 * Blocking is quickest, and a change of view waits for it. But on a slow disk it would stop a node's server and broker.
 * @returns a function that writes the state, and returns a promise if that is not durable yet
 */
export function createSaver(path: string): (state: Persisted) => Promise<void> | void {
  let isSlow = false
  return (state) => {
    const from = performance.now()
    const noteTime = (): void => {
      isSlow = performance.now() - from > SLOW_MS
    }
    if (isSlow) return replaceFile(path, textOf(state)).then(noteTime)
    saveState(path, state)
    return noteTime()
  }
}

const textOf = (state: Persisted): string => showChecked({ format: FORMAT, ...state })

/** Whether a data folder is that of a cluster of one. ref reports what is wrong with its file. */
export function hasOneServer(dataDir: string): boolean {
  try {
    return loadState(stateFile(join(dataDir, 'ref')))?.ranks.length === 1
  } catch {
    return false
  }
}
