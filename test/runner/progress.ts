/** Notes each file that passes in `.ci/run --all`, so that a run which fails or is interrupted can be resumed. */
import { appendFileSync, existsSync, readFileSync, rmSync } from 'node:fs'

export type Progress = { passed: ReadonlySet<string>; add(name: string): void; remove(): void }

/** Hours of work are neither thrown away nor trusted unless the caller says so. */
export function openProgress(path: string, resumes: boolean): Progress {
  if (existsSync(path) && !resumes)
    throw new Error(`a run of --all is unfinished: add --resume to skip what it has passed, or delete ${path}`)
  // A last line without its end may be the beginning of a longer name.
  const passed = new Set(existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [])
  return { passed, add: (name) => appendFileSync(path, `${name}\n`), remove: () => rmSync(path, { force: true }) }
}
