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
  // This collects the garbage first. A table of the program may have the size of a segment too.
  const countBuffers = (): number[] => {
    const buffers = queryObjects(ArrayBuffer, { format: 'summary' })
    assert.ok(sizes.length > 0 && buffers.length > 0)
    return sizes.map((size) => buffers.filter((text) => new RegExp(`byteLength\\]?: ${size}\\b`).test(text)).length)
  }
  const before = countBuffers()
  const second = await start(directory, options)
  await nextTurn()
  const running = countBuffers()
  await second.close()
  assert.deepEqual(running, before)
})
