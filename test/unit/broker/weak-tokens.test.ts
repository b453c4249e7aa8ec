import assert from 'node:assert/strict'
import { test } from 'node:test'
import pino from 'pino'
import type { Request } from '../../../src/broker/dispatch.ts'
import { Traffic } from '../../../src/broker/traffic.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { createTokens, OPERATOR, readToken, weaken } from '../../../src/platform/keys/tokens.ts'
import { withTell } from '../../../src/platform/logger/logger.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { entry, mapOf } from '../../../src/protocol/msgpack/entries.ts'
import { createBroker } from './served-harness.ts'

const tokens = createTokens(new ClusterKey())
const LATER = Date.UTC(2200)
const full = tokens.make('josé', 'hash', LATER)
const weak = weaken(full)
const call = (token: unknown, service = 'resize') => ({ service, data: { user: 'josé', token } })

/** The body that a back end gets, if `resize` is in BROKER_ROUTES. */
function passOn(body: Buffer): Buffer {
  const limits = { redispatchMs: 500, maxRequests: 10, maxBytes: 1 << 20 }
  const traffic = new Traffic({
    boot: Buffer.alloc(8),
    limits,
    logger: withTell(pino({ level: 'silent' })),
    toClient() {},
  })
  const frames: Buffer[] = []
  const send = (request: Request) => frames.push(...traffic.toFrames(request, 0))
  const outlet = { workers: 1, waiting: 0, open: true, send }
  traffic.outlets.push({ ...outlet, name: 'servers' }, { ...outlet, name: 'resize' })
  traffic.routes.set('resize', 1)
  traffic.request([Buffer.from('client'), Buffer.alloc(0), body], 0)
  // The decoder adds a property to a buffer that it reads. A copy has only the bytes.
  return Buffer.from(frames.at(-1)!)
}

test('a weak token acts as its user for as long as the full one, and never counts as full', () => {
  assert.deepEqual(readToken(weak), readToken(full))
  assert.ok(tokens.mayActAs(weak, 'josé', 'hash'))
  assert.ok(!tokens.isValid(weak, 'josé', 'hash'))
  assert.ok(!tokens.isValid(weaken(tokens.make('josé', OPERATOR, LATER)), 'josé', OPERATOR))
  assert.ok(!tokens.mayActAs(weak, 'ana', 'hash'))
  assert.ok(!tokens.mayActAs(weak, 'josé', 'later hash'))
  assert.ok(!tokens.mayActAs(weak.replace(`${LATER}`, `${LATER + 1}`), 'josé', 'hash'))
  assert.ok(!tokens.mayActAs(weaken(tokens.make('josé', 'hash', Date.now() - 1)), 'josé', 'hash'))
})

const FORMS: Record<string, (token: string) => Buffer> = {
  'as text': (token) => encode(call(token)),
  'as bytes': (token) => encode(call(Buffer.from(token))),
  'in a batch': (token) => encode([call(token), call(null), call(token)]),
  'in JSON with escapes': (token) => Buffer.from(JSON.stringify(call(token)).replace('"token', '"\\u0074oken')),
  'under repeated keys': (token) => {
    const data = entry('data', mapOf([entry('token', encode(token)), entry('token', encode(null))]))
    return mapOf([entry('service', encode('resize')), data, data])
  },
}

for (const [form, write] of Object.entries(FORMS))
  test(`both kinds of workers get the weak token for one that is sent ${form}`, () => {
    assert.deepEqual(passOn(write(full)), passOn(write(weak)))
    const broker = createBroker()
    const worker = broker.worker()
    broker.connect().say(write(full))
    const got = worker.got[0]!.at(-1)!
    assert.deepEqual([got.includes(weak), got.includes(full)], [true, false])
  })

test('weak tokens, and values that are no tokens of ours, stay as they are', () => {
  const signature = full.slice(-43)
  const similar = [`YW5h.1800000000.${signature}`, `rita.${LATER}.${signature}`, `e30.e30.${signature}`]
  for (const token of [weak, ...similar, '', 'olá', 7, null, { a: 1 }, Buffer.of(0xff, 0)])
    assert.deepEqual(passOn(encode(call(token))), encode(call(token)))
})

test('servers get the full token, also from a batch with a call for a worker', () => {
  const erase = call(full, 'account.erase')
  assert.deepEqual(passOn(encode(erase)), encode(erase))
  const broker = createBroker()
  broker.worker()
  broker.connect().say([call(full), erase])
  assert.deepEqual(broker.toServers[0]!.body, encode([erase]))
})
