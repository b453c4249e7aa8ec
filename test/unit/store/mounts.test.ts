/** Folders on unusual file systems. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, statSync, symlinkSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Logger } from '../../../src/platform/logger/logger.ts'
import { watchSpace } from '../../../src/store/directory/disk-full.ts'
import { BUILTIN_CHECKPOINT_FILE } from '../../../src/store/directory/format.ts'
import { arrangeLayout } from '../../../src/store/directory/layout.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'

for (const hasFrsize of process.platform === 'linux' ? [true, false] : [true])
  test(`free blocks are not counted in the size of a transfer, ${hasFrsize ? 'with' : 'without'} frsize`, async (t) => {
    const { bsize: frsize } = await fs.statfs(tmpdir())
    const stats = { bsize: 1 << 20, bavail: (10 << 20) / frsize, blocks: 1e8, ...(hasFrsize && { frsize }) }
    t.mock.method(fs, 'statfs', async () => stats)
    syncBuiltinESMExports()
    const changes: unknown[] = []
    t.after(watchSpace(tmpdir(), (...change) => changes.push(change), assert.ifError).stop)
    assert.deepEqual(await waitFor(() => changes[0], 'a full disk'), ['exhausted', 10 << 20])
  })

const other = statSync('/dev/shm', { throwIfNoEntry: false })
const skip = (other === undefined || other.dev === statSync(tmpdir()).dev) && 'there is no second file system'

test('a start refuses a folder of which a part is on another file system', { skip }, async (t) => {
  const apart = mkdtempSync('/dev/shm/compasso-test-')
  t.after(() => rmSync(apart, { recursive: true }))
  for (const name of ['archive', 'private']) {
    const directory = temporaryFolder(t)
    symlinkSync(apart, join(directory, name))
    const started = arrangeLayout({ directory, logger: {} as Logger, onFull() {} }, BUILTIN_CHECKPOINT_FILE)
    await assert.rejects(started, new RegExp(`${name} .* must be one file system`))
  }
})
