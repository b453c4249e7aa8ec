import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shareReads } from '../../../src/http/gateway/events/shared-reads.ts'

test('a reader does not join a read that began before it came', async () => {
  const share = shareReads<string>()
  const { signal } = new AbortController()
  const read = (text: string, notBefore?: number) => share('page', async () => text, signal, notBefore)
  const results = [read('old'), read('new', performance.now() + 1), read('newest')]
  assert.deepEqual(await Promise.all(results), ['old', 'new', 'new'])
})

test('readers share a read, which goes on until the last one has left, and is not kept afterwards', async () => {
  const share = shareReads<string>()
  const reads: { signal: AbortSignal; finish(text: string): void }[] = []
  const join = () => {
    const leaving = new AbortController()
    const result = share('page', (signal) => new Promise((finish) => reads.push({ signal, finish })), leaving.signal)
    return { result, leave: () => leaving.abort() }
  }
  const [first, second] = [join(), join()]
  first.leave()
  await assert.rejects(first.result)
  assert.deepEqual(
    reads.map(({ signal }) => signal.aborted),
    [false],
  )
  reads[0]!.finish('lines')
  assert.equal(await second.result, 'lines')

  const third = join()
  third.leave()
  await assert.rejects(third.result)
  assert.equal(reads[1]?.signal.aborted, true)
})
