/**
 * A faulty process that has the cluster's key sends messages in the name of a member. Invalid messages must do no harm: no
 * process dies, no file outside the data directory is written, no acknowledged write is lost, and the cluster can restart.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { Dealer } from 'zeromq'
import { makeLine } from '../../../src/core/records/lines.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'
import type { Instance, Member, Rank, View } from '../../../src/protocol/replica.ts'
import { orderedLines } from '../../support/clients/history.ts'
import { ask, INSIDER } from '../../support/cluster/keys.ts'
import { startLives } from '../../support/cluster/lives.ts'
import { NAMES } from '../../support/cluster/target.ts'
import { temporaryFolder } from '../../support/temporary.ts'

type Lives = Awaited<ReturnType<typeof startLives>>
type Speaker = { rank: Rank; instance: Instance }

const STRANGER: Speaker = { rank: 9 as Rank, instance: 'stranger' as Instance }

/** The members, and functions that send messages to them and to ref with any sender. */
async function forger(t: TestContext, { running }: Lives) {
  const { refUrl } = running.config
  const view = (await ask(refUrl, 'status')).view as View
  /** Adds the fields that identify the sender. */
  const stamped = ({ rank, instance }: Speaker, data: Data): Data => ({
    cluster: view.cluster,
    rank,
    instance,
    clock: 1,
    timestamp: Date.now(),
    ...data,
  })
  /** Sends messages, and then a request whose answer shows that all of them were read. */
  const send = async (url: string, identity: string, frames: (string | Uint8Array)[][]): Promise<void> => {
    const socket = new Dealer({
      ...INSIDER,
      linger: 0,
      sendTimeout: 10_000,
      receiveTimeout: 10_000,
      routingId: identity,
    })
    t.after(() => socket.close())
    socket.connect(url)
    for (const one of frames) await socket.send(one)
    await socket.send(['', encode({ service: 'status', id: 'last', data: {} })])
    while (!Buffer.from((await socket.receive()).at(-1)!).includes('last')) {}
    socket.close()
  }
  return {
    view,
    members: view.members,
    tell: (to: Member, as: Speaker, service: string, ...all: Data[]) => {
      const frames = all.map((data) => [encode({ service, data: stamped(as, data) })])
      return send(to.endpoint.peer, 'forger', frames)
    },
    /** Sends a heartbeat like that of a server that wants to join. */
    beat: (as: Speaker, data: Data) => {
      const report = {
        user: as.instance,
        origin: null,
        fresh: false,
        installed: null,
        known: null,
        recorded: 0,
        quorum: 2,
        position: 0,
        joining: true,
        level: true,
        silent: [],
        hears: [],
        endpoint: view.members[0]!.endpoint,
      }
      return send(refUrl, as.instance, [
        ['', encode({ service: 'heartbeat', data: stamped(as, { ...report, ...data }) })],
      ])
    },
  }
}

type Forger = Awaited<ReturnType<typeof forger>>

const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i)

const lastSeq = ({ running }: Lives, of: string): number =>
  orderedLines(running.publicFiles(), 'server-1').findLast(({ origin }) => origin === of)?.seq ?? 0

/** Sends a forged next event of the second member to the two other members. */
async function forgeEvent({ members, tell }: Forger, lives: Lives, log: string, line?: string): Promise<void> {
  const [one, two, three] = members as [Member, Member, Member]
  const seq = lastSeq(lives, two.origin) + 1
  const clock = Number((await ask(two.endpoint.peer, 'status')).clock) + 1000
  const made = makeLine({ clock, origin: two.origin, seq, id: 'forged', time: 5 }, { user: 'eve' })
  const bytes = Buffer.from(line ?? made)
  const logs = [[log, 1]]
  for (const to of [one, three])
    await tell(to, two, 'events', { clock: clock + 1, origin: two.origin, from: seq, view: null, logs, lines: bytes })
}

const ATTACKS: [what: string, attack: (forger: Forger, lives: Lives) => Promise<void>][] = [
  ['events for a file outside the data directory', (forger, lives) => forgeEvent(forger, lives, '../../forged')],
  ['an event whose line is not JSON', (forger, lives) => forgeEvent(forger, lives, 'publications', 'no JSON\n')],
  [
    'an invalid endpoint, and requests from there',
    async ({ members, beat, tell }, lives) => {
      let isWriting = true
      const writing = lives.write(300).finally(() => {
        isWriting = false
      })
      // The servers learn of this endpoint in the answer to their next heartbeat, and send it events that they still have in
      // memory.
      while (isWriting) {
        await beat(STRANGER, { endpoint: { peer: 'no endpoint' } })
        for (const to of members) {
          const { origin } = to
          const next = lastSeq(lives, origin) + 1
          await tell(to, STRANGER, 'fetch', ...range(100).map((i) => ({ origin, from: next + i, to: next + i })))
        }
      }
      await writing
    },
  ],
  [
    'a heartbeat with the highest possible view number',
    ({ beat }) => beat(STRANGER, { known: { number: Number.MAX_SAFE_INTEGER, nonce: 'x' } }),
  ],
  [
    "a member's clock near the largest possible number",
    async ({ members, tell }) => {
      const [one, two] = members as [Member, Member]
      const promise = { view: null, made: 0, have: {}, held: {}, ordered: 0, digest: '0'.repeat(16), ask: null }
      await tell(one, two, 'ack', { ...promise, clock: 2 ** 52, origin: two.origin })
    },
  ],
]

test('forged messages do no harm', async (t) => {
  const outside = temporaryFolder(t)
  const folder = join(outside, 'data')
  mkdirSync(folder)
  const lives = await startLives(t, 3, folder)
  await lives.running.ready
  await lives.write(30)
  await lives.settled()
  const forging = await forger(t, lives)

  for (const [what, attack] of ATTACKS)
    await t.test(what, async () => {
      await attack(forging, lives)
      await lives.write(60)
      await lives.settled()
      for (const name of NAMES)
        assert.equal(lives.running.starts(name), 1, `${name} died:\n${lives.running.log().slice(-4000)}`)
      const { view } = await ask(lives.running.config.refUrl, 'status')
      assert.deepEqual(view, forging.view, 'nobody was left out')
      assert.deepEqual(readdirSync(outside), ['data'])
    })

  await t.test('the cluster restarts after all of them', async () => {
    await lives.stop()
    await (await lives.start()).ready
    await lives.write(30)
    await lives.settled()
    assert.ok(!lives.running.log().includes('damaged'), lives.running.log())
    assert.deepEqual(readdirSync(outside), ['data'])
  })
  // The folder is removed before the hook that would stop the cluster.
  await lives.stop()
})
