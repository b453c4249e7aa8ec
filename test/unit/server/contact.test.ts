import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { type Contact, createContact } from '../../../src/server/ref/contact.ts'

function watch(): { contact: Contact; told: string[] } {
  const told: string[] = []
  const write = (line: string): void => void told.push(JSON.parse(line).msg)
  const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'server', { write })
  return { contact: createContact(logger, 'tcp://ref:5559'), told }
}

test('a server logs one heartbeat in ten seconds', () => {
  const { contact, told } = watch()
  for (let now = 0; now <= 30_000; now += 1000) {
    contact.sent({ rank: 1 }, true, now)
    contact.heard(now)
  }
  assert.deepEqual(told, Array(4).fill('heartbeat'))
})

test('a server warns once that ref is down, even if a server goes too, and says when ref is back', () => {
  const { contact, told } = watch()
  for (let second = 0; second < 9; second++) contact.sent({ silent: second < 6 ? [] : [2] }, false, second * 1000)
  assert.equal(contact.isAway(), true)
  contact.heard(9000)
  assert.equal(contact.isAway(), false)
  contact.heard(9001)
  assert.deepEqual(told, ['heartbeat', 'ref is down', 'ref is back'])
})

test('a server that was paused, or sends many heartbeats at once, does not blame ref', () => {
  const { contact, told } = watch()
  for (const now of [0, 60_000, 60_001, 60_002, 60_003, 60_004]) contact.sent({}, false, now)
  assert.deepEqual(told, ['heartbeat', 'heartbeat'])
})

test('a server that is connected to ref does not report it as down', () => {
  const { contact, told } = watch()
  for (let second = 0; second < 10; second++) contact.sent({}, true, second * 1000)
  assert.deepEqual(told, ['heartbeat', 'ref does not answer'])
})

test('a server that starts gives ref time to start too, and then says that it is down', () => {
  const { contact, told } = watch()
  for (let second = 0; second < 10; second++) contact.asked(false, second * 1000)
  assert.deepEqual(told, [])
  for (let second = 10; second < 20; second++) contact.asked(false, second * 1000)
  assert.deepEqual(told, ['ref is down'])
})
