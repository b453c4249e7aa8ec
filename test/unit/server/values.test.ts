/** What the services make of values that could mean two things, or nothing. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { z } from 'zod'
import { createMethods } from '../../../src/http/rpc/methods.ts'
import { type Data, readEnvelope } from '../../../src/protocol/envelope.ts'
import { decodeRequest, encode } from '../../../src/protocol/msgpack/codec.ts'
import { parsePayload } from '../../../src/protocol/msgpack/json-input.ts'
import { asExact } from '../../../src/protocol/msgpack/payload-values.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { checkRequest } from '../../../src/protocol/service.ts'
import { readRequest } from '../../../src/ref/requests.ts'
import { TRACKS } from '../../../src/services/course/music/tracks.ts'
import { guard } from '../../../src/services/guard.ts'
import { createApplication } from '../../../src/services/index.ts'
import type { PluginService } from '../../../src/services/kit.ts'

const { services } = createApplication()

/** @throws {Error} with the description of a refusal */
function check(service: string, data: Data): Data {
  const checked = checkRequest(services.get(service)!.schema, data)
  if ('refusal' in checked) throw new Error(checked.refusal.description)
  return checked.request
}
const job = { channel: 'q', payload: 1 }

test('due is read in every form that names one moment', () => {
  const due = Date.UTC(2027, 1, 3, 9)
  const texts = ['T09:00Z', 't09:00:00z', 'T12:00:00+03', ' 06:00:00 -0300', 'T14:30:00.000000+05:30', ' 09:00:00 UTC']
  const forms = [...texts.map((text) => `2027-02-03${text}`), '20270203T090000Z', '2027-02-02T24:00-09:00']
  forms.push('Wed, 03 Feb 2027 09:00:00 GMT', '3 Feb 2027 10:00 +0100', 'Wed Feb 03 2027 06:00:00 GMT-0300 (Brasília)')
  for (const form of [...forms, due, due / 1000, `${due}`, new Date(due)])
    assert.equal(check('enqueue', { ...job, due: form }).due, due, String(form))
  assert.equal(check('enqueue', { ...job, due: '2028-02-29T00:00:00,57Z' }).due, Date.UTC(2028, 1, 29) + 570)
  assert.equal(check('enqueue', { ...job, due: 0 }).due, 0)
})

test('any other due is refused with the reason, also in a follow-up', () => {
  const cases: [RegExp, ...unknown[]][] = [
    [/ISO 8601/, '03/02/2027', '03.02.2027', '01/02/2020', 'Feb 3', 'tomorrow 9', 'in 5', '', '2027-02', true],
    [/no such day/, '2027-02-30', '2027-04-31T09:00:00Z', '2027-02-29T09:00Z', '2027-13-01T09:00Z'],
    [/no such time/, '2027-02-03T24:01Z', '2027-02-03T09:60Z', '2027-02-03T09:00+25:00'],
    [/no zone/, '2027-01-31T09:00', '2027-02-03'],
    [/delay_ms/, 3600, '3600', 20270203, '20270203', '202702030900', 86_400_000, -1],
  ]
  for (const [why, ...values] of cases)
    for (const due of values) {
      assert.throws(() => check('enqueue', { ...job, due }), why, String(due))
      assert.throws(() => check('queue.finish', { queue: 'q', lease: 1, send: [{ ...job, due }] }), why)
    }
})

/** Sends a job whose last field has these bytes. */
function enqueueWith(field: string, hex: string): Data {
  const head = encode({ service: 'enqueue', data: { ...job, [field]: null } }).subarray(0, -1)
  return check('enqueue', readEnvelope(decodeRequest(Buffer.concat([head, Buffer.from(hex, 'hex')]))).data)
}

test('a timestamp with a whole second of nanoseconds is refused, but a stored one is still handed out', () => {
  for (const hex of ['d7ffee6b28006b49d200', 'c70cff3b9aca00000000006b49d200']) {
    const bytes = Buffer.from(hex, 'hex')
    const stored = new Payload(`{"$msgpack":"${bytes.toString('base64')}"}`)
    for (const field of ['payload', 'due']) assert.throws(() => enqueueWith(field, hex), /999,999,999/)
    assert.throws(() => enqueueWith('payload', `810191${hex}`), /999,999,999/)
    assert.throws(() => parsePayload(stored.text), /999,999,999/)
    enqueueWith('timestamp', hex)
    assert.deepEqual(asExact(encode(stored), 0, bytes.length), stored)
  }
  for (const hex of ['d7ffee6b27ff6b49d200', 'c70cff3b9ac9ff000000006b49d200', 'd6ffffffffff'])
    enqueueWith('payload', hex)
})

test('the refusal of a timestamp in another form names the forms', () => {
  assert.throws(() => enqueueWith('payload', 'c704ff00000001'), /timestamp .* fixext 4, .* got ext 8 with 4 bytes/)
  assert.throws(() => enqueueWith('due', 'd5ff0001'), /got fixext 2/)
  enqueueWith('timestamp', 'c704ff00000001')
})

test("a due in a library's own form of dates is not taken for nil", () => {
  for (const hex of ['c7090dcb427a37a000000000', 'd700000001a37a000000'])
    assert.throws(() => enqueueWith('due', hex), /extension/)
  assert.equal(enqueueWith('due', 'd40000').due, null)
})

test('lengths are counted as the protocol says', () => {
  check('enqueue', { ...job, key: '🎷'.repeat(128), dedupe: '🎷'.repeat(128) })
  assert.throws(() => check('enqueue', { ...job, key: '🎷'.repeat(129) }), /at most 128/)
  const page = readFileSync(new URL('../../../../docs/reference/limits.md', import.meta.url), 'utf8')
  assert.ok(/`key`.* \| 128 code points/.test(page))
  assert.throws(() => check('serve', { name: 'a', summary: '🎷'.repeat(129) }), /256 UTF-16 code units/)
})

/** By a field's name or type. */
const SAMPLES: Data = {
  track: [...TRACKS.keys()][0],
  password: 'long enough',
  upload: 'u'.repeat(16),
  string: 'ana',
  integer: 1,
  number: 1,
  array: [1],
  boolean: true,
}
/** What a request needs beyond a sample of each required field. */
const NEEDED: Record<string, Data> = {
  'step:add': { jobs: [{ payload: 1, dedupe: '1/1/a' }] },
  'wait:add': { waits: [{ kind: 'signal', name: 'a' }] },
  'queue:signal': { n: 1, name: 'a' },
  'workflow:run': { name: 'a', result: 1 },
  'workflow:skip': { n: 1 },
  'workflow:record': { n: 1 },
  'workflow:cancel': { n: 1 },
  'workflow:rewind': { n: 1 },
  'schedule.set': { every_ms: 1000 },
  enqueue: { payload: 1 },
  history: { channel: 'samba' },
  'listener.hold': { name: 'a' },
  'listener:rise': { level: 17 },
  'routes.set': { routes: [] },
  'queue.finish': { lease: 1, released: [1] },
  'queue.job': { n: 1 },
  'queue:results': { jobs: [1] },
  'queue.retry': { jobs: [1] },
  'queue.drop': { jobs: [1] },
  'upload:begin': { as: 'text', channel: 'samba' },
  'upload:read': { channel: 'samba' },
}

test('every optional field of every service may be nil', () => {
  const given = (data: Data) => Object.entries(data).filter(([, value]) => value != null)
  for (const { name, parameters } of createMethods(services).values()) {
    const least: Data = { ...NEEDED[name] }
    for (const { name: field, required, schema } of parameters)
      if (required) least[field] ??= SAMPLES[field] ?? SAMPLES[String(schema.type)] ?? '1'
    const nils = parameters.map((one) => ({ [one.name]: null }))
    for (const nil of [...nils, Object.assign({ token: null }, ...nils)])
      assert.doesNotThrow(
        () => assert.deepEqual(given(check(name, { ...nil, ...least })), given(check(name, least))),
        `${name} ${Object.keys(nil)}`,
      )
  }
})

test("a nil also counts as missing for ref and in a plug-in's schema, unless that gives it a meaning", () => {
  const item = z.object({ note: z.string().optional() })
  const schema = z.object({ id: z.int(), size: z.int().default(5), gone: z.string().nullish(), items: z.array(item) })
  const data = { id: 1, size: null, gone: null, items: [{ note: null }, { note: null }] }
  assert.deepEqual(checkRequest(schema, data), { request: { id: 1, size: 5, gone: null, items: [{}, {}] } })
  assert.match(JSON.stringify(checkRequest(schema, { ...data, id: null })), /id: .*null/)
  assert.match(JSON.stringify(checkRequest(schema, { ...data, items: [null] })), /items\.0: /)
  for (const service of ['rank', 'heartbeat', 'list']) {
    const read = (more: Data) => readRequest(readEnvelope({ service, data: { user: 'ana', ...more } }), 'socket')
    assert.deepEqual(read({ instance: null, rank: null, endpoint: null }), read({}))
  }
})

test("a plug-in's reply and event have the meaning of their values, or the request fails", () => {
  const outcomes = (value: unknown): unknown[] =>
    Object.entries({ answer: 'stateless', prepare: 'ordered' }).map(([method, ack]) => {
      const service = { name: 'it', ack, [method]: () => ({ data: { value }, body: { value } }) }
      const { data, body, refusal } = Object(guard(service as unknown as PluginService, () => null))[method]({})
      return refusal?.description ?? (data ?? body).value
    })
  assert.deepEqual(outcomes(new Map([['a', 1]])), [{ a: 1 }, { a: 1 }])
  for (const outcome of outcomes(new Set([1]))) assert.match(String(outcome), /\.value .* a Set/)
  assert.match(String(outcomes(Number.NaN)[1]), /NaN/)
})

test('a plug-in may store and show a text that it has cut in the middle of an emoji, and bytes keep their form', () => {
  const body = { text: 'a😀'.slice(0, 2), bytes: Uint8Array.of(7) }
  const guarded = (service: object) => Object(guard({ name: 'x', ...service } as PluginService, () => null))
  assert.deepEqual(guarded({ ack: 'durable', prepare: () => ({ body }) }).prepare({}), {
    body: { text: body.text, bytes: { 0: 7 } },
  })
  assert.equal(guarded({ ack: 'read', read: () => ({ data: body }) }).read({}).data.text, body.text)
})
