import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Deviation, describe, expect } from '../../../src/cli/course/conformance/deviation.ts'
import { rulesOf } from '../../../src/cli/course/conformance/rules/index.ts'

const docs = join(import.meta.dirname, '..', '..', '..', '..', 'docs', 'reference')
const rules = rulesOf('full')

/** As GitHub makes anchors of headings. */
const anchors = readFileSync(join(docs, 'protocol.md'), 'utf8')
  .split('\n')
  .filter((line) => /^#+ /.test(line))
  .map((line) =>
    line
      .replace(/^#+ /, '')
      .toLowerCase()
      .replace(/[^\p{L}\d -]/gu, '')
      .replaceAll(' ', '-'),
  )

test('every rule has a unique id and an existing section', () => {
  assert.equal(new Set(rules.map(({ id }) => id)).size, rules.length)
  for (const { id, section } of rules) assert.ok(anchors.includes(section), `${id}: #${section}`)
})

test("a rule's prerequisites run before it and on the same level", () => {
  rules.forEach(({ id, needs = [], level }, index) => {
    for (const need of needs) {
      const at = rules.findIndex((rule) => rule.id === need)
      assert.ok(at >= 0 && at < index, `${id} needs ${need}`)
      if (level === 'course') assert.equal(rules[at]!.level, 'course', `${id} needs ${need}`)
    }
  })
})

test('the course level has only its own rules', () => {
  assert.ok(rulesOf('course').every(({ level }) => level === 'course'))
})

test('a received value is described in one short, escaped line', () => {
  assert.equal(describe(undefined), 'nothing')
  assert.equal(describe({ a: Buffer.from('xyz'), b: new Uint8Array(2) }), '{"a":"(3 bytes)","b":"(2 bytes)"}')
  assert.equal(describe(10n ** 20n), '"100000000000000000000"')
  const shown = describe({ text: `\u001b[2J\u009b\u202e\n${'x'.repeat(1000)}` })
  assert.ok(shown.length < 260 && !/[\p{Cc}\u202e]/u.test(shown), shown)
  assert.throws(() => expect(false, 'this', 'that'), new Deviation('this', '"that"'))
})
