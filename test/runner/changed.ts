/** Chooses the test files for a change, by their imports. */
import { spawnSync } from 'node:child_process'
import { basename, join } from 'node:path'
import { codeOf, DIST, modulesOf, pathOf, suiteOf } from './files.ts'

/** These read the whole checkout instead of importing it. */
const ALWAYS: readonly string[] = ['unit/documents', 'unit/imports', 'unit/reference', 'unit/tour']
/** Nearly every file of the other suites imports most of the product, so this one stands for them. */
const SAMPLE = 'sim/profiles'

/** The files that differ from a revision, with the new ones. @throws if git does not know the revision */
export function changedPaths(root: string, since: string): string[] {
  const changed = git(root, 'diff', '-z', '--no-renames', '--name-only', '--end-of-options', since, '--')
  return [...changed, ...git(root, 'ls-files', '-z', '--others', '--exclude-standard')]
}

/** @returns the parts of its output between zero bytes */
export function git(root: string, ...words: string[]): string[] {
  const { status, stdout, stderr, error } = spawnSync('git', words, { cwd: root, encoding: 'utf8' })
  if (status !== 0) throw new Error(`git cannot tell what has changed: ${error?.message ?? stderr.split('\n')[0]}`)
  return stdout.split('\0').filter(Boolean)
}

/**
 * The test files that have changed, and the unit files that import a changed module or name another changed file.
 * @param paths the changed files, relative to the checkout
 */
export function affected(names: readonly string[], paths: readonly string[]): string[] {
  const isModule = (path: string): boolean => /\.tsx?$/.test(path)
  const modules = paths.filter(isModule).map((path) => join(DIST, path.replace(/\.tsx?$/, '.js')))
  const others = paths.filter((path) => !isModule(path))
  // A fixture is often read with all others in its folder.
  const words = others.flatMap((path) => [basename(path), ...(path.match(/(?<=^test\/)[^/]+(?=\/)/) ?? [])])
  return names.filter((name) => {
    if (ALWAYS.includes(name) || modules.includes(pathOf(name))) return true
    if (suiteOf(name) !== 'unit' && name !== SAMPLE) return false
    const imported = modulesOf(name)
    return modules.some((path) => imported.has(path)) || words.some((word) => codeOf(name).includes(word))
  })
}
