/** A queue, and uploads for it. */
import assert from 'node:assert/strict'
import type { Data } from '../../../src/protocol/envelope.ts'
import { createBench } from './harness.ts'

export function createUploadBench(level = 14) {
  const bench = createBench({}, level)
  bench.call('queue.set', { queue: 'q' })
  let count = 0
  /** The value has two pieces. @returns the field `large` of a request */
  const upload = (owner: Data = { channel: 'q' }, indexes = [1, 0]) => {
    const upload = `${++count}`.padStart(16, '0')
    assert.equal(bench.call('upload:begin', { upload, as: 'bytes', bytes: 8, ...owner }).status, 'OK')
    for (const index of indexes)
      bench.call('upload:piece', { upload, index, data: index === 0 ? 'olá' : Buffer.alloc(4, 0xff) })
    return { upload, preview: 'the beginning' }
  }
  return Object.assign(bench, { upload })
}

/** Has every kind of line, and leaves uploads that are incomplete, claimed and abandoned. */
export function createFilledUploadBench(level = 14) {
  const bench = createUploadBench(level)
  const { call, upload, apply, prepare } = bench
  call('queue.set', { queue: 'steps' })
  call('enqueue', { channel: 'q', meta: { a: 1 }, large: upload() })
  call('publish', { channel: 'q', user: 'ana', key: 'k', large: upload({ channel: 'q', user: 'ana', key: 'k' }) })
  const { lease, jobs } = call('queue.take', { queue: 'q', max: 5, large: true })
  const [{ n }] = jobs
  const step = { dedupe: `${n}/q/a`, large: upload({ channel: 'steps', queue: 'q', job: n, lease }) }
  assert.equal(call('step:add', { queue: 'q', n, lease, to: 'steps', jobs: [step] }).status, 'OK')
  const done = [{ n, large: upload({ queue: 'q', job: n, lease }) }]
  assert.equal(
    call('queue.finish', { queue: 'q', lease, done, send: [{ channel: 'q', large: upload() }] }).status,
    'OK',
  )
  call('upload:end', upload())
  upload({ channel: 'q' }, [1])
  const claim = prepare('publish', { channel: 'q', large: upload() })
  apply(claim.log, claim.body)
  return bench
}
