/** Reads the files that a container has been given. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import { decodeText } from '../../platform/text/decode.ts'

export const DOCKER_MOUNTS_FOLDERS = 'Docker mounts one in place of a missing file'

export const isFolder = (path: string): boolean => existsSync(path) && statSync(path).isDirectory()
export const isEmptyFolder = (path: string): boolean => isFolder(path) && readdirSync(path).length === 0

export const filesIn = (folder: string, ending: string): string[] =>
  (isFolder(folder) ? readdirSync(folder).sort() : []).flatMap((name) =>
    name.endsWith(ending) ? join(folder, name) : [],
  )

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
