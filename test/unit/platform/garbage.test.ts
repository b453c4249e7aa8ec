import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { growthPercentFor } from '../../../src/platform/process/garbage.ts'

const MIB = 2 ** 20

test('the heap grows further only into memory that is spare', () => {
  const percentOf = ({ container = Infinity, free = 8000, process = 300, heap = 40 }) =>
    growthPercentFor({
      containerBytes: container * MIB,
      freeBytes: free * MIB,
      processBytes: process * MIB,
      heapBytes: heap * MIB,
    })
  assert.deepEqual(
    [256, 512, 768, 1024, Infinity].map((container) => percentOf({ container })),
    [50, 50, 160, 300, 300],
  )
  for (const tight of [{ free: 60 }, { process: 1000 }, { process: Infinity }, { heap: 400 }])
    assert.equal(percentOf(tight), 50, JSON.stringify(tight))
})

test('short-lived buffers do not pile up', () => {
  const program = `
    import { mock } from 'node:test'
    import { getHeapStatistics } from 'node:v8'
    import { fitGarbageToContainer } from '${new URL('../../../src/platform/process/garbage.js', import.meta.url)}'
    mock.timers.enable({ apis: ['setTimeout', 'setInterval'] })
    fitGarbageToContainer()
    const first = Buffer.alloc(2 << 20)
    mock.timers.tick(1001)
    let most = 0
    for (let i = 0; i < 200; i++) {
      Buffer.alloc(1 << 20)
      mock.timers.tick(25)
      most = Math.max(most, getHeapStatistics().external_memory - first.length)
    }
    process.stdout.write(String(most))`
  const flags = ['--no-warnings', '--no-concurrent-array-buffer-sweeping', '--input-type=module', '--eval', program]
  const most = Number(execFileSync(process.execPath, flags))
  assert.ok(most > MIB && most < 16 * MIB, `${most} bytes`)
})

test('a thread that waits for a build frees its old buffers once, and only if memory is tight', () => {
  const program = `
    import { mock } from 'node:test'
    import { getHeapStatistics } from 'node:v8'
    import { freeBuffersOnceTight } from '${new URL('../../../src/platform/process/garbage.js', import.meta.url)}'
    mock.timers.enable({ apis: ['setTimeout'] })
    freeBuffersOnceTight()
    const freed = [300, 400, 400].map((resident) => {
      mock.method(process.memoryUsage, 'rss', () => resident * 2 ** 20)
      globalThis.kept = Buffer.alloc(16 << 20)
      globalThis.kept = null
      const before = getHeapStatistics().external_memory
      mock.timers.tick(1001)
      return getHeapStatistics().external_memory < before - (15 << 20)
    })
    process.stdout.write(JSON.stringify(freed))`
  const flags = ['--no-warnings', '--no-concurrent-array-buffer-sweeping', '--input-type=module', '--eval', program]
  const env = { ...process.env, MEMORY_LIMIT: '512m' }
  assert.deepEqual(JSON.parse(String(execFileSync(process.execPath, flags, { env }))), [false, true, false])
})

test("a new process shrinks its heap, and V8's memory reducer rests until it has grown again", () => {
  const program = `
    import { mock } from 'node:test'
    import { cachedDataVersionTag as flags, getHeapStatistics } from 'node:v8'
    import { shrinkHeapBeforeWork } from '${new URL('../../../src/platform/process/garbage.js', import.meta.url)}'
    mock.timers.enable({ apis: ['setTimeout'] })
    let kept = []
    const grow = () => { for (let i = 0; i < 400; i++) kept.push(Array(10_000).fill(i)) }
    const usual = flags()
    grow()
    kept = []
    const before = getHeapStatistics().total_heap_size
    shrinkHeapBeforeWork()
    const part = getHeapStatistics().total_heap_size / before
    mock.timers.tick(1001)
    const rests = flags() !== usual
    grow()
    mock.timers.tick(2001)
    process.stdout.write(JSON.stringify({ part, rests, returns: flags() === usual }))`
  const flags = ['--no-warnings', '--expose-gc', '--input-type=module', '--eval', program]
  const { part, ...reducer } = JSON.parse(String(execFileSync(process.execPath, flags)))
  assert.ok(part < 0.5, `${part} of the heap is left`)
  assert.deepEqual(reducer, { rests: true, returns: true })
})
