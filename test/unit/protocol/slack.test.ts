import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_SLACK_MS, Slack } from '../../../src/protocol/slack.ts'

function start() {
  const slack = new Slack()
  let now = 0
  /** Lets a timer of one second fire several times. @returns the slack after that */
  return (times: number, lateMs: number): number => {
    for (let i = 0; i < times; i++) {
      now += 1000 + lateMs
      slack.fired(now - lateMs, now)
    }
    return slack.ms
  }
}

test('a process that is merely busy has no slack', () => {
  assert.equal(start()(100, 30), 0)
})

test('one pause gives no slack, however many timers it delays', () => {
  const slack = new Slack()
  for (let timer = 0; timer < 10; timer++) slack.fired(50 * timer, 60_000 + timer)
  assert.equal(slack.ms, 0)
})

test('the slack begins with the third late timer, and grows with the lateness up to its limit', () => {
  const fire = start()
  assert.deepEqual([fire(2, 50), fire(1, 50), fire(3, 100), fire(3, 9000)], [0, 400, 800, MAX_SLACK_MS])
})

test('the slack outlasts a short calm, and ends within 75 s', () => {
  const fire = start()
  fire(20, 9000)
  assert.ok(fire(15, 0) > MAX_SLACK_MS / 2)
  assert.equal(fire(60, 0), 0)
})
