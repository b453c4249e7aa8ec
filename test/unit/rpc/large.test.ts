/** Long bodies, and the replies with large values. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ABOVE_FRAME, readAnyMessage } from '../../../src/http/rpc/large/body.ts'
import { NO_MEMORY } from '../../../src/http/rpc/large/memory.ts'
import { createComplete } from '../../../src/http/rpc/large/replies.ts'
import { type Data, parseJson } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { parsePayload } from '../../../src/protocol/msgpack/json-input.ts'
import { isValidJson } from '../../../src/protocol/payload/valid-json.ts'

const LONG = `[${'{},'.repeat(LIMITS.frameBytes / 2)}1.0]`
const read = (method: string, params: string) =>
  readAnyMessage(Buffer.from(`{"params":${params},"jsonrpc":"2.0","method":"${method}"}`), (values) => values < 20)

test('the check of JSON agrees with JSON.parse after any one change of a text', () => {
  const json = String.raw`{"a" : [-0.5e+3,10,true,false,null,{},[ ]],"\u00e3\n\"":""}`
  for (let at = 0; at <= json.length; at++)
    for (const other of ['', ...'{}[]",:\\-+.0 1eEux\n\0'])
      for (const rest of [json.slice(at), json.slice(at + 1), '']) {
        const text = Buffer.from(json.slice(0, at) + other + rest)
        assert.equal(isValidJson(text), parseJson(`${text}`) !== undefined, `${text}`)
      }
  assert.equal(isValidJson(Buffer.alloc(100_000, '[')), false)
})

test('only payloads and results may make a body long, and they are not parsed', () => {
  const message = read('queue.finish', `{"done":[{"result":"result"},{"result" : ${LONG}}]}`)
  const { large } = (message as unknown as { entries: [{ large: Map<string, Buffer> }] }).entries[0]
  assert.ok(large.size === 1 && `${large.get('done.1.result')}` === LONG)
  assert.equal(read('enqueue', `{"payload":1,"meta":{"payload":${LONG}}}`), ABOVE_FRAME)
  assert.equal(read('enqueue', `{"payload":${LONG},"key":${LONG}}`), ABOVE_FRAME)
  for (const method of ['echo', 'schedule.set']) assert.equal(read(method, `{"payload":${LONG}}`), ABOVE_FRAME)
  assert.match(JSON.stringify(read('enqueue', `{"payload":[${LONG} 1]}`)), /-32700/)
})

test('a take for whose payload there is no memory fetches nothing, and releases its job', async () => {
  const calls: unknown[] = []
  const call = async (service: string, data: Data): Promise<Data> => ({ count: calls.push([service, data]) })
  const complete = createComplete(call, () => Promise.reject(NO_MEMORY))
  const reply = { lease: 9, lease_ms: 30_000, jobs: [{ n: 5, large: { upload: 'u', bytes: 1, pieces: [3] } }] }
  await assert.rejects(async () => complete('queue.take', { queue: 'q' }, reply), NO_MEMORY)
  assert.deepEqual(calls, [['queue.finish', { queue: 'q', lease: 9, released: [5] }]])
})

test('escapes and long Base64 are read exactly, or refused', () => {
  const escapes = String.raw`"\u0000\u007F\u0080\u07ff\u0800\uD7FF\ue000\uffff\ud800\udc00\uDBFF\uDFFF"`
  assert.equal(parsePayload(escapes).toJSON(), JSON.parse(escapes))
  for (const half of ['"\\ud800"', '"\\udfff"', '"\\ud800\\u0041"', '"\\ud800\\ud800"'])
    assert.throws(() => parsePayload(half), /well-formed/)
  const base64 = Buffer.alloc(300_001, 'ação?').toString('base64')
  const json = `[{"$bin":"${base64}"},1]`
  assert.ok(parsePayload(json).text === json)
  for (const wrong of [base64.slice(0, -1), ` ${base64}`, base64.slice(-(1 << 18)) + base64])
    assert.throws(() => parsePayload(`{"$bin":"${wrong}"}`), /not Base64/)
})
