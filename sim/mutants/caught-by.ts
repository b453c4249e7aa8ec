/** caught-by.json remembers the seed that caught each mutant. It is tried first, which saves the search while it still does. */
import { readFileSync, writeFileSync } from 'node:fs'
import { MUTANTS } from './mutants.ts'

/** Seeds by the names of their mutants. */
export type CaughtBy = Readonly<Record<string, number>>

export const CAUGHT_BY_FILE = new URL('../../../sim/mutants/caught-by.json', import.meta.url)

export const readCaughtBy = (file: URL | string): CaughtBy => JSON.parse(readFileSync(file, 'utf8'))

/**
 * Puts the seeds into the file, and drops the names of mutants that do not exist.
 * @param isReadOnly only finds out what would change
 * @returns the names whose entries change
 */
export function remember(file: URL | string, seeds: CaughtBy, isReadOnly: boolean): string[] {
  const old = readCaughtBy(file)
  const all = { ...old, ...seeds }
  const names = Object.keys(all).sort()
  const exists = (name: string): boolean => MUTANTS.some((mutant) => mutant.name === name)
  const changed = names.filter((name) => !exists(name) || all[name] !== old[name])
  if (changed.length > 0 && !isReadOnly) writeFileSync(file, `${JSON.stringify(all, names.filter(exists), 2)}\n`)
  return changed
}
