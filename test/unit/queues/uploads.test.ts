/** What the servers accept of uploads. The simulators check the invariants under faults. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { restorePiece, storePiece } from '../../../src/protocol/piece.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import { createFilledUploadBench, createUploadBench } from './uploading.ts'

const [channel, queue] = ['q', 'q']
const BEGIN = { upload: 'u'.repeat(16), as: 'text', bytes: 1, channel }
const said = ({ code, description }: Record<string, string>) => `${code}: ${description}`

test('a piece keeps its bytes, and is a text in its line unless that would be too long', () => {
  const cases = { plain: true, '\ufeffJoão "1"\\\n\u2028😀': true, '\0': false, '"': false }
  for (const [text, isText] of Object.entries(cases)) {
    const data = Buffer.from(text.repeat(LIMITS.large.pieceBytes / Buffer.byteLength(text)))
    const { bytes } = storePiece(data)
    assert.ok(restorePiece(bytes).equals(data) && bytes.length < LIMITS.chainBytes, text)
    assert.equal(typeof JSON.parse(`${bytes}`) === 'string', isText, text)
  }
})

test('an upload beyond a limit is refused before anything is stored', () => {
  const { call, upload, lines } = createUploadBench()
  const [open, stored] = [upload({ channel }, []), lines.length]
  assert.match(said(call('upload:begin', { ...BEGIN, bytes: (16 << 20) + 1 })), /^too_large: .*16 MiB/)
  assert.match(said(call('upload:begin', { ...BEGIN, as: null })), /^bad_request: as: must be one of/)
  const piece = (data: unknown, index = 0) => said(call('upload:piece', { ...open, index, data }))
  assert.match(piece(Buffer.alloc(LIMITS.large.pieceBytes + 1)), /^too_large: data: must be 1 to 262144 bytes/)
  assert.match(piece('nine long'), /^too_large: .*announced/)
  for (const wrong of [piece(''), piece(1), piece('a', LIMITS.large.pieces)]) assert.match(wrong, /^bad_request/)
  assert.equal(lines.length, stored)
  for (let i = 1; i < LIMITS.large.uploads; i++) upload({ channel }, [])
  assert.equal(call('upload:begin', BEGIN).reason, 'overloaded')
})

test('a write with a faulty large is refused by name', () => {
  const { call, upload } = createUploadBench()
  const large = upload()
  const cases: [object, RegExp][] = [
    [{ large: upload({ channel }, [1]) }, /a piece is missing; the upload has 4 of 8 bytes/],
    [{ large: upload({ channel }, [0, 2]) }, /a piece is missing/],
    [{ large, key: 'k' }, /named another key/],
    [{ large: upload({ channel, user: 'ana' }) }, /named another user/],
    [{ large, payload: 1 }, /give either payload or large/],
    [{ large: 1 }, /large: must be a map/],
    [{ jobs: [{ large }, { large }] }, /jobs.1.large: each value needs its own upload/],
    [{ large: { upload: BEGIN.upload } }, /^expired/],
  ]
  for (const [fields, expected] of cases) assert.match(said(call('enqueue', { channel, ...fields })), expected)
  assert.equal(call('enqueue', { channel, large }).status, 'OK')
  assert.equal(call('enqueue', { channel, large }).code, 'expired')
})

test('a publication with a message or a payload still ignores a field named large', () => {
  const { call, lines } = createUploadBench()
  for (const fields of [{ message: 'a' }, { payload: 1 }]) {
    assert.equal(call('publish', { channel, user: 'ana', large: 1, hasUploads: true, ...fields }).status, 'OK')
    assert.doesNotMatch(lines.at(-1)!, /large|upload/i)
  }
})

test('a large job has a lease to itself, and is refused to a take without large', () => {
  const { call, upload } = createUploadBench()
  call('enqueue', { channel, jobs: [{ payload: 1 }, { large: upload() }, { payload: 2 }] })
  const take = (large?: true) => call('queue.take', { queue, max: 10, large })
  assert.deepEqual(
    [take().jobs.length, take().reason, take(true).jobs.length, take().jobs.length],
    [1, 'needs_large', 1, 1],
  )
})

test('queues names a large job that no worker takes', () => {
  const bench = createUploadBench()
  const { call, upload } = bench
  const after = (ms: number) => {
    bench.now += ms
    return call('queues', {}).queues[0].untaken_large
  }
  const small = call('enqueue', { channel, payload: 1 }).n
  call('enqueue', { channel, large: upload() })
  assert.equal(after(5000), undefined, 'a small job is next')
  const { lease } = call('queue.take', { queue, worker: 'old' })
  assert.equal(after(5000), undefined, 'the worker is busy')
  call('queue.finish', { queue, lease, done: [{ n: small }] })
  assert.equal(call('queue.take', { queue, worker: 'old' }).reason, 'needs_large')
  assert.equal(after(5000), call('queue.jobs', { queue }).jobs[0].n)
  call('queue.set', { queue, paused: true })
  assert.equal(after(5000), undefined, 'the queue is paused')
})

test('the lines and the state of level 14 are written alike, and a stored upload can be completed', () => {
  const { call, lines, state } = createFilledUploadBench()
  const pathOf = (ending: string) => new URL(`../../../../test/vectors/uploads-level-14.${ending}`, import.meta.url)
  const files = { jsonl: Buffer.from(lines.join('')), bin: Buffer.concat(encodeQueues(state.queues)) }
  for (const [ending, bytes] of Object.entries(files)) {
    assert.deepEqual(bytes, readFileSync(pathOf(ending)))
  }
  state.queues = readQueues([readFileSync(pathOf('bin'))])
  const [incomplete, claimed] = state.queues.uploads.open.keys()
  call('upload:piece', { upload: incomplete, index: 0, data: 'four' })
  const codes = [incomplete, claimed].map((upload) => call('publish', { channel, large: { upload } }).code)
  assert.deepEqual(codes, [undefined, 'expired'])
})

test('a claim outlasts an earlier end, but not a later one, because the rest of its chain may be lost', () => {
  const { call, upload, prepare, apply, state } = createUploadBench()
  const large = upload()
  for (const { log, body } of [prepare('publish', { channel, large }), prepare('upload:end', large)]) apply(log, body)
  assert.equal(state.queues.uploads.open.size, 1)
  call('upload:end', large)
  assert.equal(state.queues.uploads.open.size, 0)
})
