/** A value arrives as it was at the call, or is refused. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { connect, type Data, parsePayload } from '../../../src/client/client.ts'
import { valueToJson } from '../../../src/protocol/json.ts'
import { type Answer, fakeBroker } from './fake-broker.ts'

const echo: Answer = ({ data }) => ({ got: data.payload, token: data.token })

async function start(t: TestContext, answer = echo, options = {}) {
  const broker = await fakeBroker(answer)
  const client = connect({ broker: broker.url, ...options })
  t.after(() => client.close(0).finally(broker.close))
  return client.call as (service: string, data: unknown) => Promise<Data>
}

class Secret {
  currency = 'BRL'
  readonly #cents = 1999
  get cents(): number {
    return this.#cents
  }
}
class Money extends Secret {
  toJSON(): Data {
    return { cents: this.cents }
  }
}
class Login {
  name = 'ana'
  readonly #password = 'secret'
  accepts(password: string): boolean {
    return password === this.#password
  }
}
class Sealed {
  readonly #cents = 1999
  format(): string {
    return String(this.#cents)
  }
}
class Point {
  x = 1
  get double(): number {
    return 2 * this.x
  }
}

test('each call has the value that a reused object had then, also with tokens and in a retry', async (t) => {
  for (const options of [{}, { tokens: new Map([['ana', 't']]) }]) {
    let count = 0
    const call = await start(t, (one) => (++count <= 3 ? { status: 'erro', retriable: true } : echo(one)), options)
    const payload = { to: [0], bytes: Buffer.alloc(1), at: new Date() }
    const calls = [1, 2, 3].map(async (i) => {
      payload.to[0] = payload.bytes[0] = payload.at.setTime(i)
      const { got } = await call('enqueue', { user: 'ana', payload })
      assert.deepEqual(got, { to: [i], bytes: Buffer.of(i), at: new Date(i) })
    })
    await Promise.all(calls)
  }
})

test('a value arrives with its meaning, in a payload and in any other field', async (t) => {
  const call = await start(t, echo, { tokens: new Map([['ana', 't']]) })
  const shared = { a: 1 }
  const spreading = { a: 1, toJSON: (): Data => ({ ...spreading, b: 2 }) }
  const cases: [given: unknown, got: unknown][] = [
    [new Money(), { cents: 1999 }],
    [spreading, { a: 1, b: 2 }],
    [new Point(), { x: 1 }],
    [new Login(), { name: 'ana' }],
    [new URL('https://example.org/a'), 'https://example.org/a'],
    [new Map([['a', 1]]), shared],
    [Object('text'), 'text'],
    [Object(false), false],
    [5n, 5],
    [Number.NaN, Number.NaN],
    [Uint8Array.of(255, 2).buffer, Buffer.of(255, 2)],
    [new DataView(Uint8Array.of(1, 255).buffer, 1), Buffer.of(255)],
    [Object.assign(Object.create(null), shared), shared],
    [
      { one: shared, two: shared, none: undefined },
      { one: shared, two: shared },
    ],
    [
      { constructor: 'x', exact: parsePayload('[1]') },
      { constructor: 'x', exact: [1] },
    ],
    [runInNewContext('[{}, new Date(5), Uint8Array.of(255)]'), [{}, new Date(5), Buffer.of(255)]],
  ]
  for (const service of ['enqueue', 'resize'])
    for (const [payload, got] of cases) assert.deepEqual((await call(service, { payload })).got, got)
  const data = { user: 'ana', payload: 1 }
  for (const form of [new Map(Object.entries(data)), { toJSON: () => data }, { ...data, timestamp: 2n ** 70n }])
    assert.deepEqual(await call('resize', form), { got: 1, token: 't' })
})

test('a value that would change is refused with its path and its kind', async (t) => {
  const call = await start(t)
  const cycle: Data = {}
  cycle.self = cycle
  const cases: [unknown, string][] = [
    [new Set([1]), 'a Set'],
    [new Error('x'), 'an Error'],
    [/x/, 'a RegExp'],
    [Promise.resolve(), 'a Promise; await it'],
    [new Response('x'), 'a Response'],
    [new URLSearchParams('a=1'), 'a URLSearchParams'],
    [Float32Array.of(1), 'a Float32Array'],
    [new Date(Number.NaN), 'invalid Date'],
    [2n ** 64n, 'an integer'],
    [() => {}, 'a function'],
    [Symbol('x'), 'a symbol'],
    [`${'a'.repeat(99)}\ud800`, 'surrogate'],
    [{ '\ud800': 1 }, 'a key'],
    [cycle, 'cycle'],
    [new Secret(), 'a Secret .* toJSON'],
    [new Sealed(), 'a Sealed .* toJSON'],
    [Object.create({ inherited: 1 }), 'inherited'],
    [Object.defineProperty({}, 'x', { enumerable: true, get: () => assert.fail('closed') }), 'cannot be read: closed'],
  ]
  for (const service of ['enqueue', 'resize'])
    for (const [value, kind] of cases) {
      const description = new RegExp(String.raw`^payload\.list\[1\].*${kind}`)
      await assert.rejects(call(service, { payload: { list: [0, value] } }), { code: 'bad_request', description })
    }
  const unfit = [2n ** 60n, new Map([[1, 2]]), `${'a'.repeat(99)}\ud800`].map((value) => ({ value }))
  for (const data of [...unfit, Promise.resolve({}), parsePayload('{}'), null])
    await assert.rejects(call('resize', data), { code: 'bad_request' })
})

test("an integer in a worker's reply keeps its digits", async (t) => {
  const answer = () => ({ id: parsePayload('9007199254740993'), more: parsePayload('[-9007199254740993,1e+30]') })
  const call = await start(t, answer)
  for (const reply of await Promise.all([call('find', {}), call('find', {})]))
    assert.deepEqual(reply, { id: 9007199254740993n, more: [-9007199254740993n, 1e30] })
  const stamped = await start(t, () => ({ timestamp: parsePayload('1800000000000000001') }))
  assert.deepEqual(await stamped('find', {}), { timestamp: 1.8e18 })
  const exact = await start(t, answer, { exactPayloads: true })
  assert.equal(valueToJson(await exact('find', {})), valueToJson(answer()))
})

test('private fields count if an iterator or a private method hands them out, but not if they only change', async (t) => {
  const call = await start(t)
  const withMembers = (members: string): unknown => runInNewContext(`new (class { id = 1; #c = [5]; ${members} })()`)
  const showing = [
    '[Symbol.iterator]() { return this.#c.values() }',
    '*[Symbol.iterator]() { yield* this.#c }',
    'get cents() { return this.#read() } #read() { return this.#c }',
  ]
  for (const members of showing)
    await assert.rejects(call('enqueue', { payload: withMembers(members) }), { description: /toJSON/ }, members)
  const payload = withMembers('touch() { if (this.#c.length > 1) return; this.#c.push(1) }')
  assert.deepEqual((await call('enqueue', { payload })).got, { id: 1 })
})

test('private fields are also noticed after a compiler has moved them into a WeakMap', async (t) => {
  const call = await start(t)
  const sources = [
    'class { constructor() { cents.set(this, 1) } amount() { return cents.get(this) } }',
    'class { currency = "BRL"; amount() { return __classPrivateFieldGet(this, cents, "f") } }',
    'class { currency = "BRL"; amount() { return __privateGet(this, cents) } }',
  ]
  for (const source of sources) {
    const payload = runInNewContext(`new (${source})()`, { cents: new WeakMap() })
    await assert.rejects(call('enqueue', { payload }), { code: 'bad_request', description: /toJSON/ }, source)
  }
})
