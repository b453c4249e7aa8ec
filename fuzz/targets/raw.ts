/** Batches that stay bytes. Whatever their reader accepts, the ordinary decoder must read in the same way. */
import assert from 'node:assert/strict'
import { createRawReader, HEAD, idAt, SPAN, textAt } from '../../src/core/raw/batch.ts'
import { encodeRawReply } from '../../src/core/raw/reply.ts'
import { type Data, readBody } from '../../src/protocol/envelope.ts'
import { decode, decodeRequest, encode } from '../../src/protocol/msgpack/codec.ts'
import { checkText } from '../../src/protocol/names.ts'
import { isStampId } from '../../src/protocol/stamp.ts'
import { createApplication } from '../../src/services/index.ts'
import { MESSAGEPACK } from '../formats.ts'
import type { Targets } from '../target.ts'

const names = { user: 'josé', channel: 'geral' }
const publish = (data: Data, index: number) => ({ service: 'publish', id: `id-${index}`, data })
const BATCHES: Data[][] = [
  ['olá', '"a"\n', '', '🎵\u2028'].map((message) => ({ ...names, message, timestamp: 1.7e12, clock: 7 })),
  [
    { message: 'é'.repeat(20), ...names, token: 'a.b' },
    { ...names, message: 'é'.repeat(300), more: [{ message: 1 }] },
  ],
  Array.from({ length: 16 }, (_, clock) => ({ message: 'a', clock })),
]

export const RAW: Targets = {
  'raw-batches'() {
    const readRaw = createRawReader(createApplication())
    return {
      format: MESSAGEPACK,
      samples: [encode(publish({ ...names, message: 'olá' }, 0)), ...BATCHES.map((all) => encode(all.map(publish)))],
      read(input) {
        const raw = readRaw(input)
        if (raw === null) return false
        const { requests, batch } = readBody(decodeRequest(input))
        const clock = Math.max(...requests.map((request) => request.clock))
        assert.deepEqual([raw.count, raw.isArray, raw.clock], [requests.length, batch, clock])
        const key = raw.service.verbatim!
        for (const [index, { service, id, data, wrong }] of requests.entries()) {
          const head: Data = raw.heads[raw.spans[index * SPAN + HEAD]!]!
          assert.deepEqual([service, id, wrong, head[key]], [raw.name, idAt(raw, index), null, ''])
          assert.deepEqual({ ...data }, { ...head, [key]: textAt(raw, index) })
          assert.deepEqual([checkText(data[key], key), isStampId(id!)], [null, false])
        }
        const replies = requests.map(({ service, id }) => ({ service, id, data: { status: 'OK', clock: 9 } }))
        assert.deepEqual(decode(encodeRawReply(raw, { status: 'OK' }, 9)), batch ? replies : replies[0])
        return true
      },
    }
  },
}
