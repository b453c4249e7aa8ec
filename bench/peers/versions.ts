/** Finds out which version of a peer is installed. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { root } from '../revision.ts'

const versionIn = (text: string): string => /\d+\.\d+\.\d+/.exec(text)?.[0] ?? 'of an unknown version'

/** @returns null if the program is not on the PATH */
export function versionOfProgram(program: string): string | null {
  const isThere = (process.env.PATH ?? '').split(delimiter).some((folder) => existsSync(join(folder, program)))
  return isThere ? versionIn(spawnSync(program, ['--version'], { encoding: 'utf8' }).stdout ?? '') : null
}

/** For a link into a folder that is named after the version. @returns null if there is no such link */
export const versionOfLink = (path: string): string | null => (existsSync(path) ? versionIn(realpathSync(path)) : null)

/** For a package in bench/package.json. */
export const versionOfPackage = (name: string): string =>
  JSON.parse(readFileSync(join(root, 'bench/package.json'), 'utf8')).dependencies[name]

export const isAtLeast = (version: string, least: string): boolean =>
  /^\d/.test(version) && version.localeCompare(least, 'en', { numeric: true }) >= 0
