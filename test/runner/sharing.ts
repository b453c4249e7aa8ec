/**
 * Lets the small unit files of a folder share a process. Most of them need less time for their tests than Node needs to
 * start and to load their modules.
 */
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { codeOf, pathOf, suiteOf } from './files.ts'
import type { Job } from './job.ts'

/** Code that measures or changes its process, and would disturb other files or be disturbed by them. */
const NEEDS_PROCESS = /\bprocess\.(?!pid\b|platform\b|execPath\b)|\bmock\.|\bglobalThis\b|syncBuiltinESMExports/

export const alone = (name: string): Job => ({ name, path: pathOf(name) })

export const mayShare = (name: string): boolean => suiteOf(name) === 'unit' && !NEEDS_PROCESS.test(codeOf(name))

/** @param folder where to write the files that import the others */
export function share(names: readonly string[], folder: string): Job[] {
  const small = names.filter(mayShare)
  const groups = [...new Set(small.map(dirname))].map((group, index): Job => {
    const path = join(folder, `shared-${index}.mjs`)
    const files = small.filter((name) => dirname(name) === group)
    writeFileSync(path, importAll(files.map(alone)))
    return files.length === 1 ? alone(files[0]!) : { name: `${group}/* (${files.length} small files)`, path }
  })
  return [...groups, ...names.filter((name) => !small.includes(name)).map(alone)]
}

/** A test file with a suite for each job, so that a file's hooks apply only to its own tests. */
export function importAll(jobs: readonly Job[]): string {
  const suites = jobs.map(({ name, path }) => {
    return `suite(${JSON.stringify(name)}, () => import(${JSON.stringify(pathToFileURL(path).href)}))`
  })
  return ["import { suite } from 'node:test'", ...suites, ''].join('\n')
}
