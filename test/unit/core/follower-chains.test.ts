/** Chains (src/core/writes/chains.ts) on the log engine. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Data } from '../../../src/protocol/envelope.ts'
import { linesIn, type Server, World } from './follower-world.ts'

/** Three followers, and a job that is leased. */
function begin() {
  const world = new World(1, 8 << 20)
  const [a, b, c] = world.servers as [Server, Server, Server]
  const answers = new Map<string, Data[]>()
  const ask = (server: Server, service: string, id: string, data: Data): void =>
    server.ask(service, id, data, (outcome) => {
      answers.set(id, [...(answers.get(id) ?? []), 'data' in outcome ? outcome.data : { ...outcome }])
    })
  const call = (service: string, data: Data): Data => {
    const id = `id-${answers.size}`
    ask(a, service, id, data)
    world.run(1000)
    return answers.get(id)![0]!
  }
  world.run(5000)
  for (const queue of ['in', 'out']) call('queue.set', { queue })
  const { n } = call('enqueue', { channel: 'in', payload: 1 })
  const { lease } = call('queue.take', { queue: 'in' })
  const finish = (...payloads: string[]): Data => ({
    queue: 'in',
    lease,
    done: [{ n }],
    send: payloads.map((payload) => ({ channel: 'out', payload })),
  })
  /** The first letter of each follow-up, with why it has no effect. */
  const followUps = (): string[] => {
    for (const server of [a, b]) assert.deepEqual(server.files, c.files)
    const lines = linesIn(c.files).filter(({ body }) => body.with === 'finish')
    return lines.map(({ body, skipped }) => `${String(body.payload)[0]} ${skipped ?? 'counts'}`)
  }
  const waiting = (): number => (call('queue.take', { queue: 'out', max: 10 }).jobs as unknown[]).length
  return { world, a, b, n, answers, ask, finish, followUps, waiting }
}

test('a batch does not end inside a chain, although the chain is larger than a batch', () => {
  const { world, a, ask, finish, followUps } = begin()
  ask(a, 'queue.finish', 'finish', finish(...['x', 'y', 'z'].map((letter) => letter.repeat(150_000))))
  world.run(1000)
  const parts = ['"op":"finish"', '"payload":"x', '"payload":"y', '"payload":"z']
  const entries = world.entries.map((entry) => parts.filter((part) => entry.includes(part)).length)
  assert.deepEqual(entries.filter(Boolean), [4])
  assert.deepEqual(followUps(), ['x counts', 'y counts', 'z counts'])
})

test('if two servers make the same chain, each follow-up counts once, and both say OK', () => {
  const { world, a, b, answers, ask, finish, followUps, waiting } = begin()
  for (const server of [a, b]) ask(server, 'queue.finish', 'finish', finish('x', 'y'))
  world.run(1000)
  assert.deepEqual(followUps(), ['x counts', 'y counts', 'x duplicate', 'y duplicate'])
  assert.deepEqual(answers.get('finish'), [{ status: 'OK' }, { status: 'OK' }])
  assert.equal(waiting(), 2)
})

test('the follow-ups of a finish that comes too late have no effect, and no subscriber hears them', () => {
  const { world, a, b, n, answers, ask, finish, followUps, waiting } = begin()
  const heard = world.published.length
  ask(b, 'queue.drop', 'drop', { queue: 'in', jobs: [n] })
  ask(a, 'queue.finish', 'finish', finish('x', 'y'))
  world.run(1000)
  assert.deepEqual(followUps(), ['x lease_lost', 'y lease_lost'])
  assert.equal((answers.get('finish')![0]!.refusal as Data).code, 'lease_lost')
  assert.equal(world.published.length, heard)
  assert.equal(waiting(), 0)
})
