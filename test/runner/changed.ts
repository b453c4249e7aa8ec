/** Chooses the test files for a change, by their imports. */
import { execFileSync } from 'node:child_process'
import { basename, join } from 'node:path'
import { codeOf, DIST, modulesOf, pathOf, ROOT, suiteOf } from './files.ts'

/** These read the whole checkout instead of importing it. */
const ALWAYS: readonly string[] = ['unit/documents', 'unit/imports', 'unit/tour']
/** Nearly every file of the other suites imports most of the product, so this one stands for them. */
const SAMPLE = 'sim/profiles'

/** The files that differ from a revision, with the new ones. @throws if git does not know the revision */
export function changedPaths(since: string): string[] {
  const git = (...words: string[]): string[] =>
    execFileSync('git', words, { cwd: ROOT, encoding: 'utf8', stdio: 'pipe' }).split('\0').filter(Boolean)
  const changed = git('diff', '-z', '--name-only', '--end-of-options', since, '--')
  return [...changed, ...git('ls-files', '-z', '--others', '--exclude-standard')]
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
