/** What the log of a single node leaves out, and when it stops doing so. `e2e/nodes/single` has a real start. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSentenceFormat } from '../../../src/platform/logger/pretty.ts'
import { asSingleNode } from '../../../src/run/node/single-log.ts'

/** @returns a function that logs a record, and gives the lines that it causes */
function createLog(): (name: string, record: object) => string {
  const format = createSentenceFormat(false, () => 200, true)
  let text = ''
  const log = asSingleNode({ text: assert.fail, record: (name, line) => (text += format(JSON.parse(line), name)) })
  return (name, record) => {
    text = ''
    log.record(name, JSON.stringify({ level: 30, time: Date.now(), ...record }))
    return text
      .replace(/^\S+ +/gm, '')
      .replace(/ +/g, ' ')
      .trim()
  }
}

test('routine work is left out or said in plain words, and whatever is wrong stays', () => {
  const log = createLog()
  const rules = { level: 17, knows: 17, older: [], holding: [], away: [] }
  assert.equal(log('server-1', { msg: 'heartbeat', rank: 1, clock: 7, position: 0 }), '')
  assert.equal(log('server-1', { msg: 'level of rules', rules }), '')
  const held = { ...rules, knows: 18, holding: [1] }
  assert.match(log('server-1', { msg: 'level of rules', rules: held }), /level 18 waits/)
  assert.match(log('listener', { msg: 'the term has ended', term: 4, why: 'no answer' }), /term 4 has ended/)
  assert.match(log('server-1', { level: 40, msg: 'ref does not answer' }), /^server-1 WARN ref does not answer/)
  const said = { msg: 'said', id: 1, user: 'ana', channel: 'news', text: 'hello', event_clock: 5 }
  assert.equal(log('server-1', said), 'node #news ana: hello')
  assert.match(log('broker', { msg: 'a worker connected', backEnd: 'mean', workers: 1 }), /^node a worker for mean/)
})

test('writes are summed up for a minute, and none is left uncounted', () => {
  const log = createLog()
  const replicated = (events: number, afterMs: number) => ({ msg: 'replicated', events, time: Date.now() + afterMs })
  assert.equal(log('server-1', replicated(2, 0)), '')
  assert.equal(log('server-1', replicated(3, 3_600_000)), 'node stored 5 writes')
  assert.equal(log('server-1', replicated(1, 3_600_000)), '')
  assert.equal(log('server-1', { msg: 'stopped', position: 6 }), 'node stored 1 write\nnode stopped')
})

test('a crash or a start that hangs shows how far the roles have come, once', () => {
  for (const wrong of [
    { level: 50, msg: 'node crashed', err: { message: 'a bug' } },
    { level: 40, msg: 'this node is not ready: it waits for its server' },
  ]) {
    const log = createLog()
    assert.equal(log('ref', { msg: 'taking heartbeats', endpoint: 'tcp://a:1' }), '')
    assert.match(log('node', wrong), /^ref listening for heartbeats at tcp:\/\/a:1\nnode (ERROR|WARN)/)
    assert.doesNotMatch(log('node', wrong), /heartbeats/)
  }
})
