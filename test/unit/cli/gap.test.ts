/** A position that is in no file is named, and is a failure unless a server is about to write it. */
import assert from 'node:assert/strict'
import { appendFileSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { isBeingWritten } from '../../../src/cli/commands/logs/gap.ts'
import { longestFiles } from '../../../src/cli/commands/logs/longest.ts'
import { mergeLines } from '../../../src/cli/commands/logs/merged.ts'
import { compasso } from '../../support/clients/command.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const line = (n: number): string => `{"n":${n},"time":1798234705967,"user":"a\u2028b"}\n`

function dataWith(t: TestContext, logins: string): string {
  const data = temporaryFolder(t)
  mkdirSync(join(data, 'server-1'))
  writeFileSync(join(data, 'server-1', 'logins.jsonl'), logins)
  return data
}

test('logs export and verify name a gap and fail', async (t) => {
  const data = dataWith(t, line(1) + line(3))
  const run = (...words: string[]) => compasso([...words, '--data', data])
  const [printed, saved, verified, json] = await Promise.all([
    run('logs', 'export'),
    run('logs', 'export', join(data, 'all.csv')),
    run('verify'),
    run('verify', '--json'),
  ])
  assert.deepEqual([printed.code, saved.code, verified.code, json.code], [1, 1, 1, 1])
  assert.equal(JSON.parse(printed.out).n, 1)
  for (const text of [printed.errors, saved.errors, verified.out])
    assert.match(text, /position 2 is in no file, and 1 line lies beyond it/)
  assert.deepEqual(readdirSync(data), ['server-1'])
  assert.doesNotMatch(verified.out, /all files are identical/)
  assert.deepEqual(JSON.parse(json.out).gap, { position: 2, linesBeyond: 1 })
})

test('a damaged last line is a failure, and a partial line is reported', async (t) => {
  const damaged = await compasso(['verify', '--data', dataWith(t, `${line(1)}\0\0\0\n`)])
  assert.equal(damaged.code, 1)
  assert.match(damaged.out, /DAMAGE: .*logins\.jsonl is damaged at line 2\n/)
  const half = await compasso(['logs', 'export', '--data', dataWith(t, `${line(1)}{"n":2,"ti`)])
  assert.equal(half.code, 0)
  assert.match(half.errors, /logins\.jsonl is only half written/)
})

test('a position that arrives in a new file, or completes a partial line, is not a gap', async (t) => {
  const beyond = Array.from({ length: 10_000 }, (_, index) => line(index + 3)).join('')
  for (const written of [0, 9]) {
    const data = dataWith(t, line(1) + beyond)
    const other = join(data, 'server-1', 'skipped.jsonl')
    if (written > 0) writeFileSync(other, line(2).slice(0, written))
    const ignore = (): undefined => undefined
    const end = await mergeLines(await longestFiles(data), ignore, ignore)
    assert.deepEqual([end.position, end.linesBeyond], [2, 10_000])
    appendFileSync(other, line(2).slice(written))
    assert.equal(await isBeingWritten(data, end), true)
  }
})
