import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { test } from 'node:test'

const RECORDS = 5000
const PROGRAM = `
  const { createLogger } = await import(process.argv[1])
  const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'server')
  for (let n = 0; n < ${RECORDS}; n++) logger.info({ n }, 'x'.repeat(1000))
  process.stderr.write('done')
  process.stdin.resume()`

test('a process keeps running while its log is not read, and later reports how much it dropped', {
  timeout: 60_000,
}, async (t) => {
  const module = new URL('../../../src/platform/logger/logger.js', import.meta.url).href
  const child = spawn(process.execPath, ['--input-type=module', '-e', PROGRAM, module])
  t.after(() => child.kill('SIGKILL'))
  assert.equal(String(await once(child.stderr, 'data')), 'done')
  let read = 0
  for await (const line of createInterface({ input: child.stdout })) {
    const { n, records } = JSON.parse(line)
    if (records !== undefined) return assert.equal(read + records, RECORDS)
    assert.equal(n, read++)
  }
  assert.fail('no record says that some were left out')
})
