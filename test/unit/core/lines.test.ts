import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { createBufferedEvent, createEventReader, idOf } from '../../../src/core/records/event.ts'
import { addLine, createLineWriter, makeLine, parseLine, SKIPPED, takeLines } from '../../../src/core/records/lines.ts'
import { makeOrigin, type Rank } from '../../../src/protocol/replica.ts'

const origin = makeOrigin(2 as Rank, 5)

test('an event keeps its content through its line, its public line and a skipped line', async () => {
  const body = fc.record(
    { user: fc.string({ minLength: 1 }), message: fc.string({ unit: 'binary' }) },
    { noNullPrototype: true },
  )
  await fc.assert(
    fc.property(body, fc.string({ minLength: 1 }), fc.constantFrom(0, 123), (body, id, fingerprint) => {
      const head = { clock: 41, origin, seq: 7, fingerprint, id, time: 1763690000000 }
      const line = Buffer.from(makeLine(head, body))
      const writer = createLineWriter()
      addLine(writer, 12, line, 0, line.length)
      const shown = Buffer.from(takeLines(writer)).toString()
      const start = `{"n":12,"clock":41,"origin":"server-2@5","seq":7,${fingerprint ? '"_fp":123,' : ''}"id":`
      assert.ok(shown.startsWith(start) && shown.endsWith('}\n'))
      const event = createEventReader(line, origin)(0, 'publications', 7)
      if (event !== null) assert.deepEqual([idOf(event), event.fingerprint], [id, fingerprint])
      assert.equal(shown.indexOf('\n'), shown.length - 1)
      assert.deepEqual(parseLine(shown, 'publications'), { ...head, n: 12, log: 'publications', skipped: null, body })
      addLine(writer, 13, line, 0, line.length, { log: 'publications', reason: 'duplicate' })
      const skipped = Buffer.from(takeLines(writer)).toString()
      assert.deepEqual(parseLine(skipped, SKIPPED), { ...head, n: 13, log: 'publications', skipped: 'duplicate', body })
    }),
  )
})

test('a public line begins with its position, however large', async () => {
  const line = Buffer.from(makeLine({ clock: 1, origin, seq: 1, id: 'a', time: 5 }, {}))
  const digits = fc.integer({ min: 1, max: 16 }).chain((count) => {
    const most = Math.min(10 ** count, Number.MAX_SAFE_INTEGER + 1)
    return fc.oneof(
      fc.constant(10 ** (count - 1)),
      fc.constant(most - 1),
      fc.maxSafeNat().map((n) => n % most),
    )
  })
  await fc.assert(
    fc.property(digits, (n) => {
      const writer = createLineWriter()
      addLine(writer, n, line, 0, line.length)
      assert.equal(Buffer.from(takeLines(writer)).toString(), `{"n":${n},${line.toString().slice(1)}`)
    }),
  )
})

test('a line escapes control and bidirectional characters, and keeps its text', () => {
  const message = 'a\u001b[31m\u007f\u0080\u009b\u009f\u061c\u200e\u200f\u2028\u2029\u202a\u202e\u2066\u2069b'
  const line = makeLine({ clock: 1, origin, seq: 1, id: 'a', time: 5 }, { message })
  assert.match(line, /^[ -~]+\n$/)
  assert.deepEqual(parseLine(line, 'publications')!.body, { message })
  const ordinary = 'Olá, 世界 – שלום 🎵'
  assert.ok(makeLine({ clock: 1, origin, seq: 1, id: 'a', time: 5 }, { message: ordinary }).includes(ordinary))
})

test('a line from another server is read as it would be after a restart, or is refused', async () => {
  const head = { clock: 41, origin, seq: 7, id: 'a-1', time: 1763690000000 }
  const plain = fc.record({ user: fc.string(), text: fc.string() }, { noNullPrototype: true })
  const any = fc.dictionary(fc.constantFrom('user', 'n', 'log', 'id', '__proto__', 'é'), fc.jsonValue(), {
    noNullPrototype: true,
  })
  const fields = fc.oneof<fc.Arbitrary<Record<string, unknown>>[]>(plain, any)
  const piece = fc.constantFrom(
    '"',
    '\\',
    '{',
    '}',
    ',',
    ':',
    '0',
    '7',
    'e',
    '\t',
    '"n":1',
    '"id":"b"',
    ',"text":"a"',
    '\u2028',
  )
  const place = fc.double({ min: 0, max: 1, noNaN: true })
  const change = fc.option(fc.record({ at: place, cut: fc.nat(3), piece }))
  const read = { plainly: 0, changed: 0 }
  await fc.assert(
    fc.property(fields, change, (body, change) => {
      let text = makeLine(head, body).slice(0, -1)
      if (change !== null) {
        const at = Math.floor(change.at * text.length)
        text = text.slice(0, at) + change.piece + text.slice(at + change.cut)
      }
      const line = Buffer.from(`${text}\n`)
      const event = createEventReader(line, origin)(0, 'publications', 7)
      if (event === null) return
      const found = { clock: event.clock, id: idOf(event) }
      assert.deepEqual(
        { ...event, id: found.id },
        createBufferedEvent(found.clock, 'publications', found.id, line, 0, line.length),
      )
      read[change === null ? 'plainly' : 'changed']++
      const writer = createLineWriter()
      addLine(writer, 12, line, 0, line.length)
      const parsed = parseLine(Buffer.from(takeLines(writer)).toString(), 'publications')!
      const { clock, id, n, seq } = parsed
      assert.deepEqual({ clock, id, n, seq }, { ...found, n: 12, seq: 7 })
      assert.deepEqual(parsed.body, parseLine(text, 'publications')!.body)
    }),
    { numRuns: 5000 },
  )
  assert.ok(read.plainly > 20 && read.changed > 20, JSON.stringify(read))
})

test('an invalid line parses as null', () => {
  for (const text of ['', '{', '[]', 'null', '{"n":1}', '{"n":1,"clock":1,"origin":"x","seq":1,"id":"a","time":1}'])
    assert.equal(parseLine(text, 'publications'), null)
})

test('the body keeps all of its keys, whatever their names', () => {
  const head = { clock: 7, origin: makeOrigin(1 as Rank, 2), seq: 3, id: 'a', time: 5 }
  const body = JSON.parse('{"b":1,"__proto__":{"c":2},"log":"own","skipped":"own","10":[]}')
  const parsed = parseLine(makeLine(head, body), 'votes')!
  assert.equal(JSON.stringify(parsed.body), JSON.stringify(body))
  assert.equal(Object.getPrototypeOf(parsed.body), Object.prototype)
  const skipped = JSON.parse('{"b":1,"__proto__":{"c":2},"log":"votes","skipped":"duplicate"}')
  const { log, skipped: why, body: rest } = parseLine(makeLine(head, skipped), SKIPPED)!
  assert.deepEqual([log, why, JSON.stringify(rest)], ['votes', 'duplicate', '{"b":1,"__proto__":{"c":2}}'])
})
