import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createControl } from '../../support/hostile/control.ts'

test('a command is put in front of its target process, whatever options Node is given', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'compasso-control-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const { env, prefix } = createControl(directory)
  prefix('server-2', ['echo', 'traced'])
  prefix('ref', ['echo', 'slow'])
  const start = (...words: string[]): string =>
    execFileSync(env.COMPASSO_TEST_SCRIPT!, words, { env: { ...process.env, ...env, SERVER_NAME: 'server-2' } })
      .toString()
      .trim()
  const node = process.execPath
  assert.equal(start('--some-option=4', '/src/server/main.js'), `traced ${node} --some-option=4 /src/server/main.js`)
  assert.equal(start('/src/ref/main.js'), `slow ${node} /src/ref/main.js`)
})
