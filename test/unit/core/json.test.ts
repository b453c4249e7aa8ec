import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRandom } from '../../../sim/random.ts'
import { readValue } from '../../../src/core/records/json.ts'
import { viewOf } from '../../../src/protocol/bytes.ts'
import { isDeeper, parseJson } from '../../../src/protocol/envelope.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'

function isTaken(json: string): boolean {
  const bytes = Buffer.from(`${json}}\n`)
  return readValue(viewOf(bytes), 0, bytes.length) === bytes.length - 2
}

const nested = (levels: number): string => '['.repeat(levels) + ']'.repeat(levels)
const VALID = [
  '{"a":[1,-0,0.5,-12.25e-7,1e+21,true,false,null],"":{},"é\\n\\u001b":[[],{"b":"\\"}"}]}',
  '[{"n":12,"result":{"$bin":"/wAB"}},{"n":13}]',
  nested(LIMITS.depth),
]

test('JSON as servers write it is checked without being parsed', () => {
  for (const json of VALID) assert.ok(isTaken(json), json)
  assert.ok(!isTaken(nested(LIMITS.depth + 1)))
})

test('whatever passes the check is JSON within the limit of depth', () => {
  const random = createRandom(1)
  let taken = 0
  for (let round = 0; round < 50_000; round++) {
    const characters = [...random.pick(VALID)]
    for (let left = random.between(1, 3); left > 0; left--) {
      const added = random.chance(0.7) ? [random.pick([...'{}[],:"\\-+.e01tnu \n'])] : []
      characters.splice(random.between(0, characters.length), random.between(0, 2), ...added)
    }
    const json = characters.join('')
    if (!isTaken(json)) continue
    taken++
    assert.ok(parseJson(json) !== undefined && !isDeeper(parseJson(json), LIMITS.depth), json)
  }
  assert.ok(taken > 1000)
})
