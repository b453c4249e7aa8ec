/** The runner's command line. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { DIST } from '../../runner/files.ts'

const run = (...words: string[]) =>
  spawnSync(process.execPath, [join(DIST, 'test', 'runner', 'main.js'), ...words], { encoding: 'utf8' })

test('a mistake on the command line is named, and no test runs', () => {
  const mistakes: [string[], RegExp][] = [
    [['changed', '--bogus'], /there is no option --bogus\nusage:/],
    [['changed', '--since'], /--since needs a revision/],
    [['changed', '--since', 'no-such-revision'], /git cannot tell what has changed/],
    [['unit', 'no-such-file'], /no test file matches no-such-file/],
    [[], /name at least one of unit/],
  ]
  for (const [words, message] of mistakes) {
    const { status, stdout, stderr } = run(...words)
    assert.deepEqual([status, stdout], [1, ''], `${words}`)
    assert.match(stderr, message)
  }
})

test('--help shows the usage', () => {
  const { status, stdout } = run('changed', '--help')
  assert.deepEqual([status, stdout.split(':')[0]], [0, 'usage'])
})
