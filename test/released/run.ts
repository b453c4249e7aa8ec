/** Runs one test file of a tree, and tells which of its tests have failed. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord } from '../../src/protocol/display/shell.ts'
import { importsOf } from '../runner/files.ts'
import { STUCK } from '../runner/job.ts'

export type Outcome = { passed: number; skipped: number; failed: Failure[]; output: string }
export type Failure = { test: string; message: string }

const pathIn = (tree: string, file: string): string => join(tree, 'dist', 'test', `${file}.test.js`)

/** Whether a second run, with other libraries, could have another result. */
export function usesLibraries(tree: string, file: string): boolean {
  const own = [...importsOf(pathIn(tree, file))].filter((path) => path.startsWith(join(tree, 'dist', 'test')))
  return own.some((path) => /client\/client\.js|python-package\.js/.test(readFileSync(path, 'utf8')))
}

/**
 * @param build the working directory, because the commands print their own path unless they run in their checkout
 * @param notRun the names of the tests that are left out
 */
export async function runFile(tree: string, file: string, build: string, notRun: readonly RegExp[]): Promise<Outcome> {
  const report = join(tree, 'report.json')
  const reporters = [
    ...['--test-reporter=spec', '--test-reporter-destination=stdout'],
    ...[`--test-reporter=${import.meta.resolve('./reporter.js')}`, `--test-reporter-destination=${report}`],
  ]
  const skips = notRun.map((name) => `--test-skip-pattern=${name}`)
  const env = { ...process.env, COMPASSO_PYTHON: pythonOf(tree) }
  const child = spawn(process.execPath, ['--import', STUCK, ...reporters, ...skips, pathIn(tree, file)], {
    cwd: build,
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
  const [code, signal] = await once(child, 'close')
  const text = existsSync(report) ? readFileSync(report, 'utf8') : ''
  const outcome: Outcome = { passed: 0, skipped: 0, failed: [], ...JSON.parse(text || '{}'), output }
  if (text === '' || (code !== 0 && outcome.failed.length === 0))
    outcome.failed.push({ test: file, message: `the file ended with ${signal ?? `code ${code}`}` })
  return outcome
}

/** In CI, Python has this build's package installed. The tree's package must come before it. */
function pythonOf(tree: string): string | undefined {
  const installed = process.env.COMPASSO_PYTHON
  if (installed === undefined) return undefined
  const path = join(tree, 'python')
  const folder = shellWord(join(tree, 'clients', 'python'))
  writeFileSync(path, `#!/bin/sh\nPYTHONPATH=${folder}:$PYTHONPATH exec ${shellWord(installed)} "$@"\n`, {
    mode: 0o755,
  })
  return path
}
