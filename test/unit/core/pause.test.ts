/** How long a server may sleep: never while anything here, or at another server, waits for its next tick. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pauseOf } from '../../../src/core/acks.ts'
import { createWorld } from '../../scenario/run.ts'

const TICK_MS = 50
const IDLE_MS = 500

function startThree() {
  const world = createWorld()
  world.run('start 3')
  // What the newest view needed is over, and so is what the last request left behind.
  const rest = (): void => world.run('wait 10000')
  const pauses = (): number[] => [...world.servers.values()].map(({ replica }) => pauseOf(replica!))
  return { run: world.run, rest, pauses }
}

const isLong = (pause: number): boolean => pause > TICK_MS && pause <= IDLE_MS + 10

test('an idle server wakes up for its acks only', () => {
  const { rest, pauses } = startThree()
  rest()
  assert.ok(pauses().every(isLong), `${pauses()}`)
})

test('a server keeps ticking at every stage of a pending write', () => {
  const { run, rest, pauses } = startThree()
  rest()
  run('stall 2')
  run('stall 3')
  run('request 1 login {"user":"ana"} as ana')
  assert.deepEqual(pauses(), [TICK_MS, TICK_MS, TICK_MS])
  run('resume 2')
  run('resume 3')
  rest()
  assert.ok(pauses().every(isLong), `${pauses()}`)
})

test('a server keeps ticking while a read waits for a member', () => {
  const { run, rest, pauses } = startThree()
  rest()
  run('hold 3>1')
  run('wait 600')
  run('request 1 channels {} as all')
  assert.equal(pauses()[0], TICK_MS)
})

test('an idle server that has heard of lost events keeps ticking to request them', () => {
  const { run, rest, pauses } = startThree()
  rest()
  run('hold 1>2')
  run('request 1 login {"user":"ana"} as ana')
  assert.equal(pauses()[1], TICK_MS)
})
