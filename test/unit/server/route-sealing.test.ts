import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import type { Instance } from '../../../src/protocol/replica.ts'
import { createJoiner, cutUp, PIECE_BYTES } from '../../../src/server/peers/route/pieces.ts'
import { createSealer } from '../../../src/server/peers/route/sealing.ts'

const [A, B, C] = ['a', 'b', 'c'] as [Instance, Instance, Instance]
const KEY = new ClusterKey()
const TEXT = Buffer.from('a direct message')

test('a box opens only with the key, unchanged, for its receiver and its purpose', () => {
  const sealed = createSealer(KEY, A, 'message').seal(B, TEXT)
  assert.ok(!Buffer.from(sealed.box).includes(TEXT))
  const receiver = createSealer(KEY, B, 'message')
  const attempts = [
    createSealer(new ClusterKey(), B, 'message').open(sealed),
    createSealer(KEY, C, 'message').open(sealed),
    createSealer(KEY, B, 'call').open(sealed),
    createSealer(KEY, A, 'message').open({ ...sealed, instance: B }),
    receiver.open({ ...sealed, instance: C }),
    receiver.open({ ...sealed, number: Number.MAX_SAFE_INTEGER }),
    receiver.open({ ...sealed, box: sealed.box.map((byte, at) => (at === 20 ? byte ^ 1 : byte)) }),
    receiver.open({ ...sealed, box: new Uint8Array(3) }),
  ]
  assert.deepEqual(new Set(attempts), new Set(['forged']))
  assert.deepEqual(receiver.open(sealed), TEXT)
})

test('a box opens once, and not after a later one', () => {
  const [sender, receiver] = [createSealer(KEY, A, 'message'), createSealer(KEY, B, 'message')]
  const [first, second] = [sender.seal(B, TEXT), sender.seal(B, TEXT)]
  assert.notDeepEqual(first.box, second.box)
  assert.deepEqual([second, second, first].map(receiver.open), [TEXT, 'old', 'old'])
})

test('pieces make their message again, and no message if one is missing', () => {
  const joiner = createJoiner()
  const join = (pieces: [number, Buffer][]) => pieces.flatMap(([number, piece]) => joiner.take(A, number, piece) ?? [])
  let number = 0
  const numbered = (body: Buffer) => cutUp(body).map((piece): [number, Buffer] => [++number, Buffer.concat(piece)])
  for (const size of [1, PIECE_BYTES, PIECE_BYTES + 1, 4 << 20]) {
    const body = randomBytes(size)
    assert.deepEqual(join(numbered(body)), [body])
  }
  const [first, second] = [numbered(randomBytes(3 * PIECE_BYTES)), numbered(randomBytes(3 * PIECE_BYTES))]
  assert.deepEqual(join([first[0]!, second[1]!, second[2]!, ...numbered(TEXT)]), [TEXT])
})
