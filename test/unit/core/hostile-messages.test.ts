/**
 * Messages that no server of ours would send, to real replicas: whatever is in them, nothing throws, the journal can be read
 * after a restart, and what can be seen to be wrong changes nothing.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { makeGroup, readSegment } from '../../../src/core/records/journal.ts'
import { type LineHead, makeLine } from '../../../src/core/records/lines.ts'
import { createReplica, step } from '../../../src/core/replica.ts'
import { recover } from '../../../src/core/restart/recovery.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import {
  countOf,
  type EventsMessage,
  type Instance,
  isView,
  makeOrigin,
  type Rank,
  type ReplicaMessage,
  replicaEnvelope,
} from '../../../src/protocol/replica.ts'
import { receiveMessage } from '../../../src/server/peers/receive.ts'
import { createApplication } from '../../../src/services/index.ts'
import { createWorld } from '../../scenario/run.ts'
import { emptyFound } from '../../support/empty-disk.ts'
import { CLUSTER } from '../../support/identity.ts'
import { spoil, spoilt } from '../hostile.ts'

type World = ReturnType<typeof createWorld>

/** What a server makes of a message's bytes, as they come from its sockets; null when it drops them. */
function receive(envelope: unknown): ReplicaMessage | null {
  let received: ReplicaMessage | null = null
  const onMessage = (message: ReplicaMessage): void => {
    received = message
  }
  receiveMessage(Buffer.from(encode(envelope)), { onMessage, onTimekeeping() {} }, () => {})
  return received
}

/** Four servers that do all there is: one is left out and copies, one misses something and fetches it. */
function busyWorld(overtake: (message: ReplicaMessage) => ReplicaMessage | null): World {
  const world = createWorld(overtake)
  const commands = `start 4
    wait 300
    request 1 login {"user":"ana"} as a
    request 2 channel {"channel":"samba"} as b
    wait 300
    view 2: 1 2 3
    hold 1>2
    request 1 publish {"user":"ana","channel":"samba","message":"olá"} as c
    request 3 publish {"user":"ana","channel":"fado","message":"to nobody"} as d
    wait 700
    release 1>2
    request 3 login {"user":"rui"} as e
    wait 700`
  for (const command of commands.split('\n')) world.run(command.trim())
  return world
}

/** Starts a server from its journal and public files, as after a kill. */
function restart(world: World, rank: number): void {
  const { journal, files } = world.servers.get(rank)!
  const bytes = Buffer.concat(journal.map((records, index) => makeGroup(records, index + 1, 1)))
  const { records, corrupt, commits } = readSegment(bytes, 1)
  assert.deepEqual({ corrupt, commits }, { corrupt: null, commits: journal.length }, `journal of server ${rank}`)
  const app = createApplication()
  const tails = new Map([...files].map(([log, text]) => [log, Buffer.from(text)]))
  const { restored } = recover(app, { ...emptyFound(app, 1000), tails, journal: records })
  step(createReplica(rank as Rank, 'again' as Instance, app, restored), 0, [{ type: 'tick' }])
}

test('arbitrary messages and views cause no exception, and all servers can restart from their disks', async () => {
  const types = new Set<string>()
  await fc.assert(
    fc.property(spoilt, spoilt, (messages, views) => {
      let sent = 0
      const world = busyWorld((message) => {
        types.add(message.type)
        const one = messages.find(({ which }) => which % 400 === sent)
        sent++
        if (one === undefined) return null
        const { service, data } = replicaEnvelope(message, 1)
        return receive({ service, data: spoil(data, one) })
      })
      for (const one of views) {
        // One that hears from members that they have other services ends, as it should.
        const known = world.servers.get(one.to)!.replica?.known
        if (known == null) continue
        const view = decode(encode(spoil({ ...known, number: known.number + 1 }, one)))
        if (isView(view)) world.tell(one.to, { type: 'view', view })
      }
      world.run('wait 300')
      for (const rank of world.servers.keys()) restart(world, rank)
    }),
    { numRuns: 50 },
  )
  for (const type of ['ack', 'copied', 'copy', 'events', 'fetch', 'flush', 'hello']) assert.ok(types.has(type), type)
})

const origin = makeOrigin(2 as Rank, 1)
/** The next event of server 2, which it did not make. */
const HEAD: LineHead = { clock: 1000, origin, seq: 2, id: 'forged', time: 5 }
const BODY = { user: 'eve' }
const LINE = makeLine(HEAD, BODY)

/** An events message in the name of server 2, with other things in it than there should be. */
function forge(line = LINE, log = 'logins', others: Partial<EventsMessage> = {}): EventsMessage {
  const lines = Buffer.from(line)
  const from = { cluster: CLUSTER, rank: 2 as Rank, instance: 'instance-2' as Instance, clock: 1001 }
  return { ...from, type: 'events', view: null, origin, from: HEAD.seq, logs: [[log, 1]], lines, ...others }
}

const withBody = (body: string): string => LINE.replace('"user":"eve"', body)
const FORGED: [what: string, message: EventsMessage][] = [
  ['a public file elsewhere', forge(LINE, '../../x')],
  ['an unknown public file', forge(LINE, 'secrets')],
  ['the file of skipped events', forge(LINE, 'skipped')],
  ['a line of invalid JSON', forge('this is no JSON\n')],
  ['a space after a line', forge(LINE.replace('\n', ' \n'))],
  ['lines that end as on Windows', forge(LINE.replace('\n', '\r\n'))],
  ['a line that is cut off', forge(`${LINE.slice(0, -5)}\n`)],
  ['two lines for one event', forge(withBody('"user":\n"eve"'))],
  ['the line of another sequence number', forge(makeLine({ ...HEAD, seq: 3 }, BODY))],
  ['another id in its text than a parser finds', forge(withBody('"id":"other"'))],
  ['fewer lines than declared', forge(LINE, 'logins', { logs: [['logins', 2]] })],
  [
    'bytes that are not UTF-8',
    forge(withBody('"user":"eve"'), 'logins', { lines: Buffer.from(LINE.replace('eve', '\xff'), 'latin1') }),
  ],
  ['the line of another origin', forge(makeLine({ ...HEAD, origin: makeOrigin(3 as Rank, 1) }, BODY))],
  ['a duplicate key', forge(withBody('"seq":7'))],
  ['a position of its own', forge(withBody('"n":7'))],
  ['an infinite time', forge(LINE.replace('"time":5', '"time":1e999'))],
  ['nesting too deep to forward', forge(withBody(`"user":${'['.repeat(5000)}${']'.repeat(5000)}`))],
  ['a line that fits into no message', forge(withBody(`"user":"${'x'.repeat(600_000)}"`))],
  ['a clock that its sender has not reached', forge(LINE, 'logins', { clock: 999 })],
  ['a repeated clock', forge(makeLine({ ...HEAD, clock: 1 }, BODY))],
  ['a forbidden id', forge(makeLine({ ...HEAD, id: '' }, BODY))],
  ['a non-member as sender', forge(LINE, 'logins', { instance: 'nobody' as Instance })],
  ["a member's name with another rank", forge(LINE, 'logins', { rank: 3 as Rank })],
]

/** Server 2 has made one event. */
function worldOfThree(): World {
  const world = createWorld()
  for (const command of ['start 3', 'wait 300', 'request 2 channel {"channel":"samba"} as a', 'wait 300'])
    world.run(command)
  return world
}

const texts = (world: World): Record<string, string>[] =>
  [...world.servers.values()].map(({ files }) => Object.fromEntries([...files].sort()))

for (const [what, message] of FORGED) {
  test(`dropped: events with ${what}`, () => {
    const world = worldOfThree()
    const received = receive(replicaEnvelope(message, 1))
    if (received !== null) world.tell(1, { type: 'message', message: received })
    world.run('request 2 publish {"user":"ana","channel":"samba","message":"olá"} as b')
    world.run('wait 300')
    const [one, two, three] = texts(world)
    assert.match(two!.publications!, /olá/)
    assert.deepEqual(Object.keys(two!), ['channels', 'publications'])
    assert.deepEqual(one, two)
    assert.deepEqual(three, two)
  })
}

test('the message that the cases above corrupt is accepted when it is intact', () => {
  const world = worldOfThree()
  world.tell(1, { type: 'message', message: receive(replicaEnvelope(forge(), 1))! })
  assert.equal(world.servers.get(1)!.replica!.origins.get(origin)!.receivedSeq, 2)
})

test('events of a departed server cannot be put into the file of skipped events', () => {
  let isGone = false
  const world = createWorld((message) =>
    isGone && message.type === 'events' ? { ...message, logs: [['skipped', countOf(message.logs)]] } : null,
  )
  for (const command of ['start 3', 'wait 300', 'hold 2>1', 'request 2 login {"user":"eva"} as b', 'wait 10', 'down 2'])
    world.run(command)
  isGone = true
  for (const command of ['view 2: 1 3', 'wait 900']) world.run(command)
  const [one, , three] = texts(world)
  assert.deepEqual(Object.keys(one!), ['logins'])
  assert.deepEqual(one, three)
  restart(world, 1)
})

test('an ack from another process with the same rank and origin is ignored', () => {
  const acked = (instance: string): string[] => {
    const world = worldOfThree()
    world.run('down 2')
    world.run('down 3')
    world.take()
    world.run('request 1 publish {"user":"ana","channel":"samba","message":"olá"} as b')
    const own = makeOrigin(1 as Rank, 1)
    const from = { cluster: CLUSTER, rank: 2 as Rank, instance: instance as Instance, clock: 1000 }
    const rest = { view: null, made: 0, held: {}, ordered: 0, digest: '0'.repeat(16), ask: null }
    world.tell(1, { type: 'message', message: { ...from, ...rest, type: 'ack', origin, have: { [own]: 1 } } })
    return world.take()
  }
  assert.deepEqual(acked('instance-2'), ['server 1 answers b: {"status":"OK"}'])
  assert.deepEqual(acked('another'), [])
})

test('a view number too large to have a successor is not accepted from a server', () => {
  const world = worldOfThree()
  const replica = world.servers.get(1)!.replica!
  const tell = (number: number): number => {
    const from = { cluster: CLUSTER, rank: 2 as Rank, instance: 'instance-2' as Instance, clock: 1000 }
    world.tell(1, { type: 'message', message: { ...from, type: 'view', view: { ...replica.known!, number } } })
    return replica.known!.number
  }
  assert.equal(tell(1e15 - 1), 1)
  assert.equal(tell(5), 5)
})
