import assert from 'node:assert/strict'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { queryObjects } from 'node:v8'
import { fill, newDirectory, removeDirectories, segmentsOf, start } from './store-harness.ts'

after(removeDirectories)

test("a server does not keep the journal's segments that it has read at its start", async () => {
  const options = { segmentBytes: 777 * 4096, checkpointBytes: 1 << 30 }
  const directory = newDirectory()
  const first = await start(directory, options)
  await fill(first, 300)
  await first.close()
  const sizes = segmentsOf(directory).map((name) => statSync(join(directory, name)).size)
  const second = await start(directory, options)
  await nextTurn()
  // This collects the garbage first.
  const buffers = queryObjects(ArrayBuffer, { format: 'summary' })
  const kept = sizes.filter((size) => buffers.some((text) => new RegExp(`byteLength\\]?: ${size}\\b`).test(text)))
  await second.close()
  assert.ok(sizes.length > 0 && buffers.length > 0)
  assert.deepEqual(kept, [])
})
