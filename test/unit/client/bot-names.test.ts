/** The names, channels and texts of the bots. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BOT_CHANNELS, botName, isBotName, numberAt, randomText, sample } from '../../../src/client/course/names.ts'
import { checkName } from '../../../src/protocol/names.ts'

test('every bot has a valid, unique name that follows from its number or its place', () => {
  const numbers = [
    ...Array.from({ length: 999 }, (_, i) => i + 1),
    numberAt('a', 1),
    numberAt('a', 2),
    numberAt('b', 1),
  ]
  const names = numbers.map(botName)
  assert.equal(new Set(names).size, numbers.length)
  assert.deepEqual([names[0], names[1], names[12]], ['bot-ana', 'bot-bento', 'bot-ana-2'])
  assert.equal(botName(numberAt('b', 1)), names.at(-1))
  for (const name of names) assert.deepEqual([checkName(name, 'user'), isBotName(name)], [null, true])
  assert.deepEqual(['ana', 'ana-0001', 'bot-1', 'bot-anabela'].filter(isBotName), [])
  for (const channel of BOT_CHANNELS) assert.equal(checkName(channel, 'channel'), null)
  assert.ok(randomText(Math.random).length > 10)
  assert.equal(new Set(sample([1, 2, 3, 4, 5], 3, Math.random)).size, 3)
  assert.deepEqual(sample([], 3, Math.random), [])
})
