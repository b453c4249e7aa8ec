/** Reads the files that a container has been given. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join, matchesGlob } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { decodeText } from '../../platform/text/decode.ts'

export const DOCKER_MOUNTS_FOLDERS = 'Docker mounts one in place of a missing file'

export const isFolder = (path: string): boolean => existsSync(path) && statSync(path).isDirectory()
export const isEmptyFolder = (path: string): boolean => isFolder(path) && readdirSync(path).length === 0

export const hasWildcard = (pattern: string): boolean => /[*?[{]/.test(basename(pattern))

/** Only the last part may have wildcards. As in Erlang, they match a leading dot too, for which the `_` is. */
export function filesMatching(pattern: string): string[] {
  const folder = dirname(pattern)
  const names = isFolder(folder) ? readdirSync(folder).sort() : []
  return names.flatMap((name) => (matchesGlob(`_${name}`, `_${basename(pattern)}`) ? join(folder, name) : []))
}

/** @throws {StartError | TextError} */
export function read(file: string): string {
  try {
    return decodeText(readFileSync(file), file)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EISDIR') throw new StartError(`${file} is a folder; ${DOCKER_MOUNTS_FOLDERS}`)
    throw code === undefined ? error : new StartError(`${file} cannot be read (${code})`)
  }
}
