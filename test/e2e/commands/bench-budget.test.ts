/** Holds the steady rows of the budget to their limits. These are counts, so the machine's speed plays no part. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { root } from '../../../bench/revision.ts'

const ROWS = ['steady-200', 'steady-1000', 'full-20q', 'full-16k']

test('a message costs no more than its limits', { skip: process.platform !== 'linux', timeout: 900_000 }, async () => {
  const program = join(root, 'dist/bench/budget/main.js')
  const { stdout } = await promisify(execFile)(process.execPath, [program, '--work', ROWS.join()])
  const limits = JSON.parse(readFileSync(join(root, 'bench/budget/limits.json'), 'utf8'))
  // A probe that has stopped counting would pass, and so would a gain that nobody has secured.
  for (const row of ROWS) {
    const calls = Number(new RegExp(`^${row}: (\\d+) calls`, 'm').exec(stdout)?.[1])
    assert.ok(calls > 0.7 * limits[row].calls, `lower the limits with npm run bench:budget -- --lower:\n${stdout}`)
  }
})
