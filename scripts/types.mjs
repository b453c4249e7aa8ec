/**
 * Writes the type declarations of a package: those of the client, and all that they refer to. As a program, it writes
 * them into this checkout, which is part of `npm pack`.
 */
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { filesBelow, root } from './setup.mjs'

/** The library's module, without an ending. */
const ENTRY = 'src/client/client'
/** A module in `from '…'`, `import '…'` or `import('…')`. */
const IMPORT = /(\bfrom\s*|\bimport\s*\(?\s*)(['"])([\w@./-]+)\2/g
const ENDING = /\.[jt]s$/
/** A package without the sources has no use for maps. */
const SOURCE_MAP = /^\/\/# sourceMappingURL=.*/m

/**
 * @param {string} folder the folder of the package
 * @returns {string[]} what the declarations import from other packages
 */
export function writeDeclarations(folder) {
  // Below the checkout, where the compiler finds node_modules.
  const made = mkdtempSync(join(root, 'dist', '.types-'))
  process.once('exit', () => rmSync(made, { recursive: true, force: true }))
  declare(made)
  for (const old of filesBelow(join(folder, 'dist', 'src'), '.d.ts')) rmSync(old)
  return copyLibrary(made, join(folder, 'dist'), '.d.ts')
}

/**
 * Generates declarations for the entry file and everything that it imports, needed or not.
 * @param {string} folder
 */
function declare(folder) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  const project = join(folder, 'tsconfig.json')
  const compilerOptions = {
    declaration: true,
    emitDeclarationOnly: true,
    // Inferred types depend on the order in which the compiler meets them, and both packages must get the same.
    singleThreaded: true,
    incremental: false,
    stripInternal: true,
    sourceMap: false,
    rootDir: root,
    outDir: folder,
  }
  const files = [join(root, `${ENTRY}.ts`)]
  writeFileSync(project, JSON.stringify({ extends: join(root, 'tsconfig.json'), compilerOptions, files, include: [] }))
  const done = spawnSync(process.execPath, [compiler, '-p', project], { cwd: root, stdio: ['ignore', 2, 2] })
  if (done.status !== 0) process.exit(1)
}

/**
 * Copies the entry file and all files that it reaches. Imports are renamed to .js, which every version of TypeScript
 * resolves.
 * @param {string} source the compiler's output folder
 * @param {string} target
 * @param {'.js' | '.d.ts'} ending
 * @returns {string[]} what the files import from other packages
 */
export function copyLibrary(source, target, ending) {
  const reached = new Set([join(ENTRY)])
  const foreign = []
  for (const module of reached) {
    const text = readFileSync(join(source, module + ending), 'utf8').replace(IMPORT, (whole, lead, quote, name) => {
      if (!name.startsWith('.')) {
        foreign.push(name)
        return whole
      }
      reached.add(join(dirname(module), name.replace(ENDING, '')))
      return `${lead}${quote}${name.replace(ENDING, '.js')}${quote}`
    })
    mkdirSync(join(target, dirname(module)), { recursive: true })
    writeFileSync(join(target, module + ending), text.replace(SOURCE_MAP, ''))
  }
  return foreign
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeDeclarations(root)
