/** The cluster of deploy/ on each engine, under faults. support/hosts-main.ts has the faults and the checks. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { startProcess } from '../../support/child.ts'
import { ENGINES } from '../../support/engines.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { leftToSoak } from '../../support/soak.ts'

const PROGRAM = join(import.meta.dirname, '..', '..', 'support', 'hosts-main.js')

for (const engine of ENGINES) {
  const skip = leftToSoak || isMissing('namespaces', 'disks') || engine.isMissing()
  test(`three hosts on the engine ${engine.name} keep their promises`, { skip }, async (t) => {
    const child = startProcess(['unshare', '--net', process.execPath, PROGRAM, engine.name], process.env)
    const [out, errors, [code]] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, 'close')])
    for (const line of out.trim().split('\n')) t.diagnostic(line)
    assert.equal(code, 0, errors)
  })
}
