/** Nobody can see whether a batch took the fast path: twin clusters get the same messages, and only one uses it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { createRawReader } from '../../../src/core/raw/batch.ts'
import { encodeRawPublications } from '../../../src/core/raw/publications.ts'
import { makeLine } from '../../../src/core/records/lines.ts'
import type { Options } from '../../../src/core/replica.ts'
import type { ClientRequest } from '../../../src/core/types.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { viewOf } from '../../../src/protocol/bytes.ts'
import { type Data, type Envelope, readBody } from '../../../src/protocol/envelope.ts'
import { GROWTH, putText } from '../../../src/protocol/json-text.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { lastClock } from '../../../src/protocol/msgpack/carried.ts'
import { decode, decodeRequest, encode, MalformedError } from '../../../src/protocol/msgpack/codec.ts'
import type { Origin } from '../../../src/protocol/replica.ts'
import type { Publisher } from '../../../src/server/clients/publisher.ts'
import { answer, type Batch, encodeReply } from '../../../src/server/clients/replies.ts'
import type { ServerContext } from '../../../src/server/context.ts'
import { createOutcomes } from '../../../src/server/outcomes.ts'
import type { AccountState } from '../../../src/services/accounts/state.ts'
import { message, pack } from './raw-messages.ts'
import { app, startReplicas } from './replicas.ts'

const TIME = 1_700_000_000_000
const REPLY_CLOCK = 77
const readRaw = createRawReader(app)
const context = { clusterKey: new ClusterKey(), logger: { tell() {} } } as unknown as ServerContext

/** The limits of an array of publications; null if they are wanted as objects. */
type Arrays = { maps: number; bytes: number } | null
const LARGE = { maps: 200, bytes: 64 << 10 }

/** Three servers, the first of which takes the messages. */
function startTwin(keepsBytes: boolean, options: Partial<Options> = {}, arrays: Arrays = LARGE) {
  const cluster = startReplicas(3, options)
  const { replica, effects } = cluster.servers[0]!
  const ways = { raw: 0, declined: 0, unread: 0 }
  const replies: (Envelope[] | Envelope | 'unreadable' | null)[] = []
  /** As JSON, so that the order of the keys counts. */
  const heard: Record<string, string[]> = { samba: [], forró: [] }
  const publisher: Pick<Publisher, 'wanted' | 'gather' | 'publishRaw'> = {
    wanted: () => true,
    gather: (topic, _, map) => heard[topic]!.push(JSON.stringify(map)),
    publishRaw(topic, notice, indexes) {
      if (arrays === null) return false
      for (const body of encodeRawPublications(notice, indexes, arrays)) {
        const maps = [decode(body)].flat() as Data[]
        assert.ok(maps.length === 1 || (maps.length <= arrays.maps && body.length <= arrays.bytes))
        assert.notEqual(lastClock(body, 'sent'), null)
        delete maps.at(-1)!.sent
        for (const map of maps) heard[topic]!.push(JSON.stringify(map))
      }
      return true
    },
  }
  const outcomes = createOutcomes(context, publisher as Publisher, replica.state as AccountState, {
    query: () => assert.fail(),
    isWithheld: () => assert.fail(),
  })

  const send = (body: Buffer, stamp = 0): void => {
    const index = replies.push(null) - 1
    const complete = (done: Batch): void => {
      const reply = Buffer.from(encodeReply(done, TIME, REPLY_CLOCK))
      assert.equal(lastClock(reply, 'clock'), REPLY_CLOCK)
      replies[index] = decode(reply) as Envelope
    }
    const raw = keepsBytes ? readRaw(body) : null
    const whole = { requests: [], raw, isArray: raw?.isArray ?? false, answers: [null], missing: 1 }
    const batch: Batch = { ...whole, found: 0, complete, handBack: null, isGivenBack: false }
    const open = (): ClientRequest[] => {
      const { requests, batch: isArray } = readBody(decodeRequest(body))
      const answers = requests.map(() => null)
      Object.assign(batch, { requests, raw: null, isArray, answers, missing: requests.length })
      return requests.flatMap(({ service, id, data, clock, wrong }, index) => {
        if (wrong === null) return { replyTo: { batch, index }, service, id: id!, data, clock, stamp }
        answer({ batch, index }, { refusal: wrong })
        return []
      })
    }
    try {
      const requests = raw === null ? open() : [{ raw, replyTo: { batch, index: 0 }, stamp, open }]
      cluster.feed(1, { type: 'requests', requests, time: TIME + index })
    } catch (error) {
      if (!(error instanceof MalformedError) || raw !== null) throw error
      replies[index] = 'unreadable'
    }
    ways[raw === null ? 'unread' : batch.raw === null ? 'declined' : 'raw']++
  }
  /** What clients, subscribers and readers of the files have seen so far. */
  const seen = () => {
    for (const effect of effects.splice(0)) {
      if (effect.type === 'reply') outcomes.reply(effect, replica.position)
      else if (effect.type === 'notify') outcomes.notify(effect)
      else if (effect.type === 'notifyRaw') outcomes.notifyRaw(effect.notice)
    }
    return { replies, heard, files: cluster.servers.map(({ files }) => files) }
  }
  return { ...cluster, replica, ways, send, seen }
}

const turn = fc.record({
  message,
  stamp: fc.constantFrom(0, 0, 10, 10, 250, 65_530, 2 ** 32 - 3, 2 ** 40),
  isRepeated: fc.constantFrom(false, false, false, false, true),
  /** The servers that go on afterwards: with two the events become durable, and with three they are ordered. */
  goOn: fc.constantFrom([3], [1], [1, 2], [1, 2], [1, 2, 3], [1, 2, 3]),
})
const limits = fc.constantFrom<Partial<Options>>({}, {}, {}, { unorderedEvents: 6 })
const arrays = fc.constantFrom<Arrays>(LARGE, LARGE, { maps: 1, bytes: 1000 }, { maps: 3, bytes: 400 }, null)

test('the same messages give the same replies, lines and publications, as bytes and as requests', async () => {
  const ways = { raw: 0, declined: 0, unread: 0 }
  const property = fc.property(
    fc.array(turn, { minLength: 3, maxLength: 8 }),
    limits,
    arrays,
    (turns, limit, array) => {
      const [raw, ordinary] = [startTwin(true, limit, array), startTwin(false, limit, array)]
      let body: Buffer | null = null
      for (const [index, { message, stamp, isRepeated, goOn }] of turns.entries()) {
        if (body === null || !isRepeated) body = pack(message, `m${index}`)
        for (const twin of [raw, ordinary]) {
          twin.send(Buffer.from(body), stamp)
          twin.settle(...goOn)
        }
        assert.deepEqual(raw.seen(), ordinary.seen())
      }
      for (const twin of [raw, ordinary]) for (const ms of [0, 100, 100]) twin.pass(ms)
      assert.deepEqual(raw.seen(), ordinary.seen())
      assert.ok(!raw.seen().replies.includes(null), 'every message is answered')
      assert.deepEqual(raw.replica.digest, ordinary.replica.digest)
      assert.deepEqual([raw.replica.requests.raws, raw.replica.requests.rawSeqs.size], [[], 0])
      for (const way of ['raw', 'declined', 'unread'] as const) ways[way] += raw.ways[way]
    },
  )
  await fc.assert(property, { numRuns: 100 })
  assert.ok(ways.raw >= 60 && ways.declined >= 60 && ways.unread >= 20, JSON.stringify(ways))
})

const batchOf = (texts: readonly string[], name = 'id'): Buffer =>
  encode(
    texts.map((message, i) => ({ service: 'publish', id: name + i, data: { user: 'ana', channel: 'samba', message } })),
  )

test('the largest batches and texts stay bytes, also if escaping makes them six times as long', () => {
  const [raw, ordinary] = [startTwin(true), startTwin(false)]
  const longest = ['a', 'é', '🎵'].map((one) => one.repeat(LIMITS.messageBytes / Buffer.byteLength(one)))
  for (const twin of [raw, ordinary]) {
    twin.send(batchOf(Array(LIMITS.batchEnvelopes).fill('olá'), 'many'))
    twin.send(batchOf([...longest, ...Array(9).fill('\x01'.repeat(LIMITS.messageBytes))], 'long'))
    twin.settle()
  }
  assert.deepEqual([raw.ways.raw, raw.replica.position], [2, 2 + LIMITS.batchEnvelopes + 12])
  assert.deepEqual(raw.seen(), ordinary.seen())
})

test('a batch that reaches a limit is taken up to the limit', () => {
  for (const count of [5, 6, 7]) {
    const { send, settle, seen, ways } = startTwin(true, { unorderedEvents: 6 })
    send(batchOf(Array(count).fill('olá')))
    settle()
    const codes = (seen().replies[0] as Envelope[]).map(({ data }) => data.code ?? data.status)
    assert.deepEqual(codes, ['OK', 'OK', 'OK', 'OK', 'OK', 'OK', 'unavailable'].slice(0, count))
    assert.equal(ways.raw, count <= 6 ? 1 : 0)
  }
})

test('a batch without a quorum is told to try again, and its retry makes no second event', () => {
  const [raw, ordinary] = [startTwin(true), startTwin(false)]
  for (const twin of [raw, ordinary]) {
    twin.send(batchOf(['a', 'b']))
    twin.pass(5000, 1)
    twin.send(batchOf(['a', 'b']))
    twin.pass(100, 1)
    assert.equal(twin.seen().replies[1], null, 'the retry has a deadline of its own')
    twin.pass(100)
  }
  const codes = (raw.seen().replies.flat() as Envelope[]).map(({ data }) => data.code ?? data.status)
  assert.deepEqual([codes, raw.replica.position, raw.ways.raw], [['unavailable', 'unavailable', 'OK', 'OK'], 4, 1])
  assert.deepEqual(raw.seen(), ordinary.seen())
})

test('every character is written as makeLine writes it, at every place within a word', () => {
  const head = { clock: 1, origin: 'server-1@1' as Origin, seq: 1, id: 'a', time: 1 }
  const before = makeLine(head, { text: '' }).length - '"}\n'.length
  const check = (text: string): void => {
    const bytes = Buffer.from(text)
    const written = Buffer.allocUnsafe(GROWTH * bytes.length)
    const end = putText(viewOf(written), 0, viewOf(bytes), 0, bytes.length)
    const expected = Buffer.from(makeLine(head, { text })).subarray(before, -3)
    assert.ok(written.subarray(0, end).equals(expected), `from U+${text.codePointAt(0)!.toString(16)} on`)
  }
  for (let first = 0; first < 0x110000; first += 0x800) {
    if (first === 0xd800) continue
    const block = String.fromCodePoint(...Array.from({ length: 0x800 }, (_, i) => first + i))
    check(block)
    if (first < 0x3000) for (const gap of ['a', 'ab', 'abc', 'abcd', 'abcdefg']) check([...block].join(gap))
  }
})
