import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { explainUnloaded } from '../../../src/cli/cluster/unloaded.ts'
import { temporaryFolder } from '../../support/temporary.ts'

test('the error names the file that defines an unknown service, and says how to load it', (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'double.mjs'), "statelessService({ name: 'twice' })")
  writeFileSync(join(folder, 'README.md'), "'triple'")
  for (const service of ['double', 'twice'])
    assert.match(explainUnloaded(service, null, folder)!, /double\.mjs is not loaded — .* SERVICES_DIR=/)
  assert.match(explainUnloaded('double', join(folder, 'other'), folder)!, / SERVICES_DIR=/)
  assert.match(explainUnloaded('double', folder)!, /only when they start/)
  assert.equal(explainUnloaded('triple', null, folder), null)
  assert.equal(explainUnloaded('double', null, join(folder, 'missing')), null)
})
