/** Leaves out single cases of the release's tests in Python, whose files it runs as a whole. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const PRIVATE_IMPORT = /^from (compasso\._[\w.]+) import .*\n/gm

/**
 * The imports of private modules that the tree's library lacks go too, so that only the cases that use them fail.
 * @param cases the classes and methods of each file
 */
export function leaveOutCases(tree: string, cases: Readonly<Record<string, readonly string[]>>): void {
  const folder = join(tree, 'clients', 'python')
  const exists = (module: string): boolean => existsSync(join(folder, `${module.replaceAll('.', '/')}.py`))
  for (const [file, names] of Object.entries(cases)) {
    const path = join(folder, 'tests', file)
    const code = readFileSync(path, 'utf8').replace(PRIVATE_IMPORT, (line, module) => (exists(module) ? line : ''))
    writeFileSync(path, `${code}\ndel ${names.join(', ')}\n`)
  }
}
