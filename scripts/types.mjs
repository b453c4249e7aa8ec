/** Writes the type declarations of a package: those of its entries, and all that they refer to. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { filesBelow, root } from './setup.mjs'

/** The modules that users import, without an ending. Only `compasso-cluster` has the second. */
export const LIBRARY = 'src/client/client'
export const TESTING = 'src/run/testing/testing'
/** A module in `from '…'`, `import '…'` or `import('…')`. */
const IMPORT = /(\bfrom\s*|\bimport\s*\(?\s*)(['"])([\w@./-]+)\2/g
const ENDING = /\.[jt]s$/

/**
 * @param {string} folder the folder of the package
 * @param {string[]} entries
 * @returns {string[]} what the declarations import from other packages
 */
export function writeDeclarations(folder, entries = [LIBRARY]) {
  // Below the checkout, where the compiler finds node_modules.
  const made = mkdtempSync(join(root, 'dist', '.types-'))
  process.once('exit', () => rmSync(made, { recursive: true, force: true }))
  declare(made, entries)
  for (const ending of ['.d.ts', '.d.cts'])
    for (const old of filesBelow(join(folder, 'dist', 'src'), ending)) rmSync(old)
  copyLibrary(made, join(folder, 'dist'), '.d.cts', entries)
  return copyLibrary(made, join(folder, 'dist'), '.d.ts', entries)
}

/**
 * Generates declarations for the entries and everything that they import, needed or not.
 * @param {string} folder
 * @param {string[]} entries
 */
function declare(folder, entries) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  const project = join(folder, 'tsconfig.json')
  const compilerOptions = {
    declaration: true,
    emitDeclarationOnly: true,
    // Inferred types depend on the order in which the compiler meets them, and both packages must get the same.
    singleThreaded: true,
    incremental: false,
    stripInternal: true,
    rootDir: root,
    outDir: folder,
  }
  const files = entries.map((entry) => join(root, `${entry}.ts`))
  writeFileSync(project, JSON.stringify({ extends: join(root, 'tsconfig.json'), compilerOptions, files, include: [] }))
  const done = spawnSync(process.execPath, [compiler, '-p', project], { cwd: root, stdio: ['ignore', 2, 2] })
  if (done.status !== 0) process.exit(1)
}

/**
 * Copies the entries and all files that they reach. Imports are renamed to .js, which every version of TypeScript
 * resolves, or to .cjs in the declarations for CommonJS.
 * @param {string} source the compiler's output folder
 * @param {string} target
 * @param {'.js' | '.d.ts' | '.d.cts'} ending that of the copies
 * @param {string[]} entries
 * @returns {string[]} what the files import from other packages
 */
export function copyLibrary(source, target, ending, entries = [LIBRARY]) {
  const reached = new Set(entries.map((entry) => join(entry)))
  const foreign = []
  const isCommonJs = ending === '.d.cts'
  const sourceEnding = isCommonJs ? '.d.ts' : ending
  for (const module of reached) {
    const text = readFileSync(join(source, module + sourceEnding), 'utf8').replace(
      IMPORT,
      (whole, lead, quote, name) => {
        if (!name.startsWith('.')) {
          foreign.push(name)
          return whole
        }
        reached.add(join(dirname(module), name.replace(ENDING, '')))
        return `${lead}${quote}${name.replace(ENDING, isCommonJs ? '.cjs' : '.js')}${quote}`
      },
    )
    mkdirSync(join(target, dirname(module)), { recursive: true })
    writeFileSync(join(target, module + ending), text)
  }
  return foreign
}
