/** Disk errors from real devices: /dev/full has no space, /dev/null cannot be fsynced, and a closed file fails. */
import assert from 'node:assert/strict'
import { closeSync, existsSync, openSync } from 'node:fs'
import { test } from 'node:test'
import { createWriter } from '../../../src/store/journal/writer.ts'
import { waitFor } from '../../support/wait.ts'

const skip = !existsSync('/dev/full') && "this needs Linux's devices"

function writerTo(path: string) {
  const seen = { failures: [] as string[], full: 0, done: 0 }
  const writer = createWriter({
    onFailure: (error) => seen.failures.push(String((error as NodeJS.ErrnoException).code)),
    onFull: () => seen.full++,
  })
  const descriptor = openSync(path, 'r+')
  const put = (bytes: number): boolean => writer.put(descriptor, [Buffer.alloc(bytes)], 0, () => seen.done++)
  return { seen, put, close: () => closeSync(descriptor) }
}

/** A small group is fsynced in the event loop, and a large one in a thread. */
const SMALL_GROUP_BYTES = 100
const LARGE_GROUP_BYTES = 100_000
const RETRY_MS = 1000

for (const bytes of [SMALL_GROUP_BYTES, LARGE_GROUP_BYTES]) {
  test(`a write of ${bytes} bytes to a full disk is retried and never reported as durable`, { skip }, (t) => {
    // The writer never gives up. A real timer would outlive the test, and write to the next file with this descriptor.
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const { seen, put, close } = writerTo('/dev/full')
    assert.equal(put(bytes), false)
    t.mock.timers.tick(RETRY_MS)
    close()
    assert.deepEqual([seen.done, seen.full, seen.failures], [0, 2, []])
  })

  test(`a failed fsync of ${bytes} bytes ends the writer`, { skip }, async () => {
    const { seen, put, close } = writerTo('/dev/null')
    assert.equal(put(bytes), false)
    await waitFor(() => seen.failures.length > 0, 'the journal')
    close()
    assert.deepEqual([seen.done, seen.full, seen.failures[0]], [0, 0, 'EINVAL'])
  })

  test(`a failed write of ${bytes} bytes ends the writer`, async () => {
    const { seen, put, close } = writerTo('/dev/null')
    close()
    assert.equal(put(bytes), false)
    await waitFor(() => seen.failures.length > 0, 'the journal')
    assert.deepEqual([seen.done, seen.full, seen.failures[0]], [0, 0, 'EBADF'])
  })
}
