/** What one run of CI takes: the core, the shard in .ci/shard, and the tests of what has changed since the shard before. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { affected, changedPaths, git } from './changed.ts'
import { originalOf } from './files.ts'
import { ofFolders, sourceOf } from './folders.ts'
import { BUDGETS, costOfAll, listedIn, type Table } from './shards.ts'

const FILE = '.ci/shard'
/** If the number stood still, the other shards would never run. */
export const MOST_COMMITS = 50

export type Rotation = {
  shard: string
  /** The commits since the number was set. */
  commits: number
  /** What has changed since the previous number was set. Without history, nothing has. */
  paths: string[]
}

export function readRotation(root: string): Rotation {
  const shard = readFileSync(join(root, FILE), 'utf8').trim()
  if (!existsSync(join(root, '.git'))) return { shard, commits: 0, paths: [] }
  const [last = 'HEAD', previous = last] = git(root, 'log', '-z', '-2', '--format=%H', '--', FILE)
  if (changedPaths(root, 'HEAD').includes(FILE)) return { shard, commits: 0, paths: changedPaths(root, last) }
  const commits = Number(git(root, 'rev-list', '--count', `${last}..HEAD`)[0])
  return { shard, commits, paths: changedPaths(root, previous) }
}

/** The files of all shards that a change concerns: first those whose own source has changed, and the cheapest first. */
export function concerned(table: Table, paths: readonly string[]): string[] {
  const rotating = [...table].filter(([, { part }]) => typeof part === 'number')
  const names = rotating.sort(([, a], [, b]) => a.cost - b.cost).map(([name]) => name)
  // If a test is edited, its released version shows whether a behaviour has changed with it.
  const edited = names.filter((name) => paths.includes(sourceOf(originalOf(name))))
  const near = new Set([...affected(names, paths), ...ofFolders(names, paths)])
  return [...new Set([...edited, ...names.filter((name) => near.has(name))])]
}

/** @returns the files of a run, and those that the change concerns but that exceed the run's budget */
export function chooseRun(table: Table, shard: number, paths: readonly string[]): { names: string[]; left: string[] } {
  const names = [...listedIn(table, 'core'), ...listedIn(table, shard)]
  const left: string[] = []
  for (const name of concerned(table, paths)) {
    if (names.includes(name)) continue
    if (costOfAll(table, [...names, name]) <= BUDGETS.run) names.push(name)
    else left.push(name)
  }
  return { names, left }
}
