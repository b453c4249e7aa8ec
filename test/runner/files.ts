/**
 * Finds the compiled test files, and what they import. A test file is named like `unit/core/ref`. The mutants of one
 * source file count as a test file too, named like `mutants/core/replica`.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { MUTANTS } from '../../sim/mutants/mutants.ts'
import { PREFIX, releasedFiles } from '../released/files.ts'
import { NEWEST_RELEASE } from '../support/fixtures/releases.ts'

export const ROOT = join(import.meta.dirname, '..', '..', '..')
export const DIST = join(ROOT, 'dist')
export const SUITES = ['unit', 'sim', 'e2e', 'docker', 'released', 'mutants'] as const
export type Suite = (typeof SUITES)[number]

const ENDING = '.test.js'
/** Any relative path of a module, so that worker threads and programs that a file starts count as its imports too. */
const MODULE = /['"]((?:\.{1,2}\/)*[\w/-]+\.js)['"]/g

export const pathOf = (name: string): string => join(DIST, 'test', name + ENDING)
export const suiteOf = (name: string): Suite => name.split('/')[0] as Suite
/** For a test file of the newest release, the name that it has there. */
export const originalOf = (name: string): string => (suiteOf(name) === 'released' ? name.slice(PREFIX.length) : name)
/** The compiled file that these mutants change, relative to dist/src. */
export const mutatedBy = (name: string): string => `${name.slice('mutants/'.length)}.js`

export function testFiles(): string[] {
  const paths = readdirSync(join(DIST, 'test'), { recursive: true, encoding: 'utf8' })
  const names = paths.filter((path) => path.endsWith(ENDING)).map((path) => path.slice(0, -ENDING.length))
  const mutated = new Set(MUTANTS.map(({ file }) => `mutants/${file.replace(/\.js$/, '')}`))
  return [...names.map((name) => name.replaceAll(sep, '/')), ...mutated, ...releasedFiles(NEWEST_RELEASE.commit)].sort()
}

const modules = new Map<string, { text: string; imports: string[] }>()

function readModule(path: string): { text: string; imports: string[] } {
  if (!modules.has(path)) {
    const text = readFileSync(path, 'utf8')
    const imports = [...text.matchAll(MODULE)].map((match) => join(dirname(path), match[1]!)).filter(existsSync)
    modules.set(path, { text, imports })
  }
  return modules.get(path)!
}

/** The paths of a compiled module and of all that it imports, directly or not. */
export function importsOf(first: string): Set<string> {
  const found = new Set([first])
  for (const path of found) for (const imported of readModule(path).imports) found.add(imported)
  return found
}

export const modulesOf = (name: string): Set<string> => importsOf(pathOf(name))

/** The code of a test file and of its helpers. */
export function codeOf(name: string): string {
  const own = [...modulesOf(name)].filter((path) => path.startsWith(join(DIST, 'test', sep)))
  return own.map((path) => readModule(path).text).join('\n')
}
