import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Data } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import { checkRequest } from '../../../src/protocol/service.ts'
import { createApplication } from '../../../src/services/index.ts'
import { Names, Texts } from '../../../src/services/names.ts'

test('the names behave like a Set for any input', async () => {
  const name = fc.oneof(fc.string({ unit: 'grapheme', maxLength: 3 }), fc.constantFrom('__proto__', 'ana', 'ANA', ''))
  await fc.assert(
    fc.property(fc.array(name, { maxLength: 300 }), name, (all, other) => {
      const names = new Names()
      const twin = new Set<string>()
      for (const one of all) {
        assert.equal(names.has(one), twin.has(one))
        twin.add(one)
        assert.equal(names.at(names.add(one)), one)
      }
      assert.deepEqual(names.toJSON(), [...twin])
      assert.equal(names.indexOf(other), [...twin].indexOf(other))
      for (const [index, one] of [...twin].entries()) assert.equal(names.bytes(index), Buffer.byteLength(one))
    }),
  )
})

test('the texts behave like an array, however often they change', async () => {
  const text = fc.string({ unit: 'grapheme', maxLength: 200 })
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(), text), { maxLength: 300 }), (changes) => {
      const texts = new Texts()
      const twin: string[] = []
      for (const [at, one] of changes) {
        const index = at % (twin.length + 1)
        twin[index] = one
        texts.set(index, one)
      }
      assert.deepEqual(texts.toJSON(), twin)
    }),
  )
})

const app = createApplication()

function read(service: string, state: ReturnType<typeof app.create>, data: Data): Data {
  const found = app.services.get(service)
  assert.ok(found?.ack === 'read')
  const checked = checkRequest(found.schema, data)
  if ('refusal' in checked) return checked.refusal
  const said = found.read(checked.request, state, 0)
  return 'refusal' in said ? said.refusal : 'data' in said ? said.data : assert.fail()
}

for (const field of ['users', 'channels'] as const) {
  const fill = (names: readonly string[]) => {
    const state = app.create()
    for (const name of names) state[field].add(name)
    return state
  }

  test(`${field}: a request without parameters returns all names, sorted`, () => {
    const state = fill(['rui', 'ana', 'eva'])
    for (let time = 0; time < 2; time++) {
      const { [field]: names, next } = read(field, state, {})
      assert.deepEqual([names, next], [['ana', 'eva', 'rui'], null])
    }
    state[field].add('bia')
    assert.deepEqual(read(field, state, {})[field], ['ana', 'bia', 'eva', 'rui'])
  })

  test(`${field}: names come in pages, and new names follow the last page`, () => {
    const state = fill(['rui', 'ana', 'eva', 'bia', 'leo'])
    const page = (after: unknown): unknown[] => {
      const { [field]: names, next } = read(field, state, { limit: 2, after })
      return [names, next]
    }
    assert.deepEqual(page(null), [['ana', 'rui'], 'ana'])
    assert.deepEqual(page('ana'), [['bia', 'eva'], 'bia'])
    assert.deepEqual(page('bia'), [['leo'], null])
    state[field].add('abel')
    assert.deepEqual(page('bia'), [['abel', 'leo'], null])
    assert.deepEqual(page('abel'), [[], null])
    const { code, description } = read(field, state, { after: 'zoe' })
    assert.equal(code, field === 'users' ? 'unknown_user' : 'unknown_channel')
    assert.match(String(description), /^after: there is no (user|channel) "zoe"$/)
    assert.equal(read(field, state, { limit: 0 }).code, 'bad_request')
  })

  test(`${field}: names that do not fit into one reply come in the next ones, each once`, () => {
    const wide = '語'.repeat(LIMITS.nameLength - 6)
    const names = Array.from({ length: 12_000 }, (_, i) => `${wide}${100_000 + i}`)
    const state = fill(names)
    const seen: string[] = []
    let pages = 0
    for (let after: unknown = undefined; after !== null; pages++) {
      const reply = read(field, state, { after })
      assert.ok(encode(reply).length < LIMITS.frameBytes - 10_000)
      seen.push(...(reply[field] as string[]))
      after = reply.next
    }
    assert.ok(pages > 2)
    assert.deepEqual(seen.sort(), names)
  })
}
