/** A server whose order differs from that of the others, as after a bug or a memory error. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createWorld } from '../../scenario/run.ts'

/** Three servers with some events; the digests of those named are changed behind their back. */
function diverge(ranks: readonly number[]): string[] {
  const world = createWorld()
  const login = (user: string): void => {
    for (const command of ['wait 500', `request 1 login {"user":"${user}"} as ${user}`, 'wait 1000']) world.run(command)
  }
  world.run('start 3')
  login('ana')
  assert.ok([...world.servers.values()].every(({ replica }) => replica!.position === 1))
  for (const rank of ranks) world.servers.get(rank)!.replica!.digest.hi ^= rank
  // They never had another one.
  for (const { replica } of world.servers.values()) for (const peer of replica!.peers.values()) peer.digest = ''
  world.take()
  login('bia')
  return world.take().filter((line) => line.includes('stops'))
}

test("a server whose digest differs from the majority's stops, and says what to do", () => {
  const stopped = diverge([3])
  assert.match(stopped[0]!, /^server 3 stops: this server has ordered different events .* move its data directory away/)
  assert.ok(stopped.every((line) => line.startsWith('server 3')))
})

test('no server stops if no majority agrees on a digest', () => {
  assert.deepEqual(diverge([2, 3]), [])
})

test('servers whose digests agree keep running', () => assert.deepEqual(diverge([]), []))
