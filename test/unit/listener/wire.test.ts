/** Properties and frames keep their bytes, and are not converted or copied more often than they must be. */
import assert from 'node:assert/strict'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { Content } from '../../../src/amqp/listener/channels/content.ts'
import { unpooled } from '../../../src/amqp/listener/message.ts'
import { jobInLine, jobOf, messageOf, plainMetaOf } from '../../../src/amqp/listener/queues/jobs.ts'
import { FrameReader } from '../../../src/amqp/listener/wire/frames.ts'
import { writePlainProperties } from '../../../src/amqp/listener/wire/from-json.ts'
import { Outlet } from '../../../src/amqp/listener/wire/outlet.ts'
import { readProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { findField } from '../../../src/amqp/listener/wire/tables.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { checkJson } from '../../../src/protocol/json-values.ts'
import { stringify } from '../../../src/protocol/payload/text.ts'
import { contentFrames } from '../../support/content-frames.ts'

let seed = 1
function below(count: number): number {
  seed = (seed * 48271) % 2147483647
  return seed % count
}

const body = Buffer.from('x')
const jobWith = (raw: Buffer) =>
  jobOf({ exchange: '', routingKey: 'q', properties: readProperties(raw), raw, body }) as Data

test("headers beyond the writer's buffer are whole, and a name that is too long is left out", () => {
  const headers = { numbers: Array.from({ length: 8000 }, (_, index) => index + 0.5), text: 'é'.repeat(30_000) }
  const job = jobWith(writePlainProperties({ headers: { ['é'.repeat(128)]: 1, ...headers } }))
  assert.deepEqual(plainMetaOf(job), { exchange: '', routing_key: 'q', headers })
})

test('a header is found only by its whole name, at the top of the table', () => {
  const { headers } = readProperties(writePlainProperties({ headers: { a: '\x02CC', b: { CC: 1 }, BCC: 'x' } }))
  assert.equal(findField(headers!, ['CC']), undefined)
  assert.deepEqual(findField(headers!, ['CC', 'BCC']), { type: 'S', bytes: body })
})

test('the way to a line and back makes no objects, and no buffer for each header', ({ mock }) => {
  const headers = Object.fromEntries(Array.from({ length: 50 }, (_, index) => [`h${index}`, [index, 'text']]))
  const raw = writePlainProperties({ headers })
  const job = jobInLine(Buffer.from(`${stringify({ n: 1, id: 'a', time: 1, ...jobWith(raw) })}\n`), {
    n: 1,
    attempt: 1,
  })
  const makers = [
    mock.method(Buffer, 'from'),
    mock.method(Buffer, 'allocUnsafe'),
    mock.method(JSON, 'stringify'),
    mock.method(JSON, 'parse'),
  ]
  jobWith(raw)
  messageOf(job, 'q')
  // Each way makes one buffer for the properties, and one for the body.
  assert.deepEqual(
    makers.map((maker) => maker.mock.callCount()),
    [0, 4, 0, 0],
  )
})

test('the limit of a meta holds to the byte for the values that grow most as JSON', () => {
  for (const value of ['\0\x7f\u2028\ud800', -1.2345678901234567e-6, { '\0': '' }, [], {}]) {
    const list = Array(20).fill(value)
    const bytes = Buffer.byteLength(stringify(list))
    assert.equal(checkJson('meta', list, { bytes, depth: 2 }), null)
    assert.equal(checkJson('meta', list, { bytes: bytes - 1, depth: 2 })?.code, 'too_large')
  }
})

test('frames are found wherever their chunks end, and one within a chunk is not copied', () => {
  const content = Buffer.from(Array.from({ length: 500 }, () => below(256)))
  const stream = Buffer.from(Uint8Array.from(Buffer.concat(contentFrames(1, Buffer.alloc(2), content, 58))).buffer)
  for (const size of [1, 2, 7, 22, 57, 58, 59, 400]) {
    const reader = new FrameReader()
    const payloads: Buffer[] = []
    for (let at = 0; at < stream.length; at += size) {
      reader.add(stream.subarray(at, at + size))
      const isPaused = at + size < stream.length && below(2) === 0
      if (isPaused) continue
      for (let frame = reader.next(58); frame !== null; frame = reader.next(58)) payloads.push(frame.payload)
    }
    assert.deepEqual(Buffer.concat(payloads.slice(1)), content)
    assert.ok(payloads.filter(({ buffer }) => buffer !== stream.buffer).length < stream.length / size)
  }
})

test('a long body reaches the socket without a copy, between the joined pieces around it', () => {
  const written: Buffer[] = []
  const socket = new Duplex({ writev: (chunks) => written.push(...chunks.map(({ chunk }) => chunk)) })
  const outlet = new Outlet(socket, () => {})
  const long = Buffer.alloc(16_384, 'b')
  const pieces = contentFrames(1, Buffer.alloc(2), long, 131_072)
  outlet.addContent(1, Buffer.alloc(2), long, 131_072)
  outlet.flush()
  assert.ok(written[1]?.buffer === long.buffer)
  assert.deepEqual(Buffer.concat(written), Buffer.concat(pieces))
})

test('memory is written again only when its socket has called back, however many clients are slow', () => {
  const memories = new Set<ArrayBufferLike>()
  const clients = Array.from({ length: 12 }, () => {
    const client = { isSlow: false, sent: [] as Buffer[], got: [] as Buffer[], read: null as (() => void) | null }
    const writev = (chunks: { chunk: Buffer }[], done: () => void): void => {
      memories.add(chunks[0]!.chunk.buffer)
      client.read = () => {
        client.read = null
        client.got.push(Buffer.concat(chunks.map(({ chunk }) => chunk)))
        done()
      }
      if (!client.isSlow) client.read()
    }
    return Object.assign(client, { outlet: new Outlet(new Duplex({ writev }), () => {}) })
  })
  const send = (client: (typeof clients)[number], bytes: number): void => {
    const content = [1 + below(500), Buffer.alloc(2), Buffer.alloc(bytes, below(256)), 8192] as const
    client.sent.push(...contentFrames(...content))
    client.outlet.addContent(...content)
    client.outlet.flush()
  }
  for (const client of clients) send(client, 3000)
  assert.equal(memories.size, 1)
  for (let step = 0; step < 2000; step++) {
    const client = clients[below(clients.length)]!
    client.isSlow = below(2) === 0
    if (below(3) === 0) client.read?.()
    else send(client, below(2) === 0 ? below(100) : below(20_000))
  }
  for (const client of clients) {
    while (client.read !== null) client.read()
    assert.ok(Buffer.concat(client.got).equals(Buffer.concat(client.sent)))
  }
})

test('a body of one frame is not copied, unless its message stays', () => {
  const frames = contentFrames(1, Buffer.alloc(2), Buffer.from('body'), 4096)
  const [chunk, reader, content] = [
    Buffer.from(Uint8Array.from(Buffer.concat(frames)).buffer),
    new FrameReader(),
    new Content(null!),
  ]
  reader.add(chunk)
  assert.deepEqual(
    [1, 2].map(() => content.add(reader.next(4096)!, 100)),
    [false, true],
  )
  assert.ok(content.body.buffer === chunk.buffer)
  const kept = unpooled({ exchange: '', routingKey: '', properties: {}, raw: content.properties!, body: content.body })
  assert.deepEqual([`${kept.body}`, kept.body.buffer.byteLength, kept.raw.buffer.byteLength], ['body', 6, 6])
})
