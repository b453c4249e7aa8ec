import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { LogRecord } from '../../../src/platform/logger/phrases.ts'
import { createSentenceFormat } from '../../../src/platform/logger/pretty.ts'
import { decodeRequest } from '../../../src/protocol/msgpack/codec.ts'

const at = (seconds: number): number => Date.parse('2026-12-22T19:54:50') + seconds * 1000

/** Tells records, each `[seconds, who, message, fields]`, and gives the lines without colours. */
function tell(records: readonly [number, string | undefined, string, LogRecord?][]): string[] {
  const pretty = createSentenceFormat(false)
  const text = records.map(([seconds, who, msg, fields = {}]) =>
    pretty({ level: 30, time: at(seconds), msg, ...fields }, who),
  )
  return text.join('').split('\n').slice(0, -1)
}

const view = (members: number[], fields: LogRecord): LogRecord => ({
  members,
  quorum: 2,
  left_out: [],
  stopped: [],
  back: [],
  joined: [],
  ...fields,
})

test('a change of the route between two servers is told once', () => {
  const both = (seconds: number, msg: string): [number, string, string, LogRecord][] => [
    [seconds, 'server-3', msg, { rank: 3, other: 1 }],
    [seconds, 'server-1', msg, { rank: 1, other: 3 }],
  ]
  const lines = tell([...both(0, 'no direct link: sending through the proxy'), ...both(5, 'the direct link is back')])
  assert.equal(lines.length, 2)
  assert.match(lines[0]!, /servers 1 and 3 have no direct link, and talk through the proxy$/)
  assert.match(lines[1]!, /servers 1 and 3 talk directly again$/)
})

test('a round in which too few servers answered does not blame their clocks', () => {
  const failed = 'round: no majority of clocks within 10 s of each other, so no correction'
  assert.match(tell([[0, 'server-1', failed, { silent: [2, 3] }]]).join(' '), /servers 2 and 3 did not tell/)
  assert.match(tell([[0, 'server-1', failed]]).join(' '), /more than 10 s apart/)
})

test('a server that dies and returns takes two lines, as docs/reference/logs.md shows them', () => {
  const lines = tell([
    [0, 'cluster', 'starting', { servers: 3, bots: 2 }],
    [0, 'cluster', 'started', { child: 'ref' }],
    [3, 'ref', 'new view', view([1, 2, 3], { joined: [1, 2, 3] })],
    [3, 'server-1', 'installed view', { view: 1 }],
    [4, 'server-1', 'said', { id: 'a', user: 'ana', channel: 'samba', text: 'Good evening' }],
    [4, 'server-2', 'said', { id: 'a', user: 'ana', channel: 'samba', text: 'Good evening' }],
    [5, 'server-3', 'said', { id: 'b', user: 'rui', to: 'ana' }],
    [6, 'server-3', 'said', { id: 'c', user: 'rui', channel: 'samba', text: 'x'.repeat(80) }],
    [9, 'cluster', 'ended unexpectedly', { level: 40, child: 'server-2', signal: 'SIGKILL' }],
    [9, 'ref', 'new view', { level: 40, ...view([1, 3], { left_out: [2] }) }],
    [12, 'ref', 'new view', view([1, 2, 3], { back: [{ rank: 2, away_ms: 3210, copied: 19 }] })],
  ])
  assert.deepEqual(lines, [
    '19:54:50  cluster   starting 3 servers, 2 bots, and what connects them',
    '19:54:53  ref       servers 1, 2 and 3 are the cluster; writes need 2 of them',
    '19:54:54  server-1  #samba  ana: Good evening',
    '19:54:55  server-3  rui has sent a direct message to ana',
    `19:54:56  server-3  #samba  rui: ${'x'.repeat(58)}…`,
    '19:54:59  ref       WARN server 2 is gone; servers 1 and 3 go on',
    '19:55:02  ref       server 2 is back after 3.2 s and has copied 19 events',
  ])
  const page = readFileSync(join(import.meta.dirname, '../../../../docs/reference/logs.md'), 'utf8')
  for (const line of lines.slice(5)) assert.ok(page.includes(line.slice(10)), line)
})

test('without a majority there is one warning, and one line when it is back', () => {
  const lines = tell([
    [0, 'ref', 'no majority', { level: 40, quorum: 2, total: 3 }],
    [1, 'console', 'the cluster does not answer', { level: 40 }],
    [1, 'bot-1', 'no answer yet, trying again', { level: 40 }],
    [9, 'ref', 'a majority again'],
    [10, 'console', 'the cluster does not answer', { level: 40, cause: 'broker' }],
  ])
  assert.deepEqual(
    lines.map((line) => line.slice(10)),
    [
      'ref       WARN no majority: writes wait until 2 of 3 servers are there',
      'ref       there is a majority again: writes go on',
      'console   WARN the broker is down: no request reaches the servers',
    ],
  )
})

test('while the whole cluster stops, the log does not say that some servers go on', () => {
  const lines = tell([
    [0, 'cluster', 'stopping: bots and console, servers, broker and proxy, ref'],
    [0, 'ref', 'new view', view([1, 2], { left_out: [3], stopped: [3] })],
    [1, 'ref', 'no majority', { level: 40, quorum: 2, total: 3 }],
    [2, 'cluster', 'stopped', { role: 'cluster' }],
  ])
  assert.deepEqual(lines, ['19:54:52  cluster   all processes have stopped'])
})

test('in a narrow terminal, a chat message is cut to one line', () => {
  const text = 'Does anybody know Brasileirinho, on a seven-string guitar'
  const record = { level: 30, time: at(0), msg: 'said', id: 'a', user: 'iara-pj17', channel: 'samba-1y', text }
  assert.equal(
    createSentenceFormat(false, () => 80)(record, 'server-1'),
    '19:54:50  server-1  #samba-1y  iara-pj17: Does anybody know Brasileirinho, on a…\n',
  )
})

test('replicated events are one line for all servers every few seconds', () => {
  const of = (events: number, position: number): LogRecord => ({ events, position, clock: 7 * position })
  const lines = tell([
    [0, 'server-1', 'replicated', of(1, 1)],
    [1, 'server-1', 'replicated', of(2, 3)],
    [1, 'server-2', 'replicated', of(2, 3)],
    [4, 'server-1', 'replicated', of(9, 12)],
    [11, 'server-2', 'replicated', of(7, 10)],
  ])
  assert.deepEqual(
    lines.map((line) => line.slice(10)),
    [
      'server-1  1 event replicated, up to position 1; Lamport time 7',
      'server-2  11 events replicated on 2 servers, up to position 10; Lamport time 70',
    ],
  )
})

test('small clock offsets are not logged, and an unknown warning has the usual form', () => {
  const lines = tell([
    [0, 'server-1', 'round', { offset_ms: { 1: 3, 2: -2100.5, 3: 0 }, correction_ms: { 1: -3, 2: 2100.5, 3: null } }],
    [1, 'server-1', 'disk trouble', { level: 40, free: 5 }],
  ])
  assert.equal(lines[0]!.slice(10), 'server-1  the clock of server 2 was 2.1 s behind and is being corrected')
  assert.equal(lines[1], '19:54:51  server-1  WARN disk trouble (free: 5)')
})

test("the log says how far a server's time was off, and not how far its machine's clock has jumped", () => {
  const lines = tell([
    [0, 'server-1', 'round', { offset_ms: { 2: 0.2, 3: 1667 }, correction_ms: { 2: 5000, 3: 3333 } }],
  ])
  assert.deepEqual(
    lines.map((line) => line.slice(10)),
    ['server-1  the clock of server 3 was 1.7 s ahead and is being corrected'],
  )
})

test("a container's lines fit 100 columns after Docker's prefix, and do not repeat its name", () => {
  const lines = tell([
    [0, undefined, 'heartbeats', { role: 'ref', heard: [1, 3], silent: [2] }],
    [0, undefined, 'said', { id: 'a', user: 'pixinguinha-9x8w', channel: 'maracatu-91', text: 'x'.repeat(200) }],
  ])
  assert.equal(lines[0], '19:54:50  heartbeats come from servers 1 and 3, but not from server 2')
  assert.ok(`client_auto-1  | ${lines[1]}`.length <= 100, lines[1])
})

test('security events are shown at every level', () => {
  const [added, refused] = tell([
    [0, 'broker', 'key 0123abcd of ana was added', { audit: 'key_changed' }],
    [1, 'ref', 'refused a connection', { audit: 'key_refused', level: 40, suppressed: 7 }],
  ])
  assert.match(added!, /broker +key 0123abcd of ana was added$/)
  assert.match(refused!, /WARN refused a connection \(7 more were not logged\)$/)
})

/** Tells the records of a process that has a log of its own, and gives the lines without their time. */
const tellOwn = (records: readonly [number, string, LogRecord?][]): string[] =>
  tell(records.map(([seconds, msg, fields = {}]) => [seconds, undefined, msg, fields])).map((line) => line.slice(10))

test('a server shows the clock of each message, the origins of replicated events, and its heartbeats', () => {
  const five = Object.fromEntries([10, 1, 2, 3, 4].map((rank) => [`server-${rank}@2`, 2]))
  const lines = tellOwn([
    [0, 'said', { id: 'a', user: 'ana', channel: 'samba', text: 'Olá', event_clock: 41, clock: 50 }],
    [0, 'said', { id: 'b', user: 'ana', to: 'rui', event_clock: 51, clock: 60 }],
    [1, 'replicated', { events: 2, origins: { 'server-2@1': 2 } }],
    [2, 'replicated', { events: 10, origins: five }],
    [3, 'replicated', { events: 1, origins: { 'server-1@2': 1 } }],
    [9, 'heartbeat', { rank: 2, position: 13, answered: true, clock: 99 }],
  ])
  assert.deepEqual(lines, [
    'clock 41  #samba  ana: Olá',
    'clock 51  ana has sent a direct message to rui',
    'replicated 2 events from server-2@1',
    'replicated 7 events from server-1@2, server-2@2, server-3@2',
    'replicated 4 events from server-4@2, server-10@2',
    'heartbeat to ref: rank 2, clock 99, position 13',
  ])
})

test('a broker sums up what it has passed on, and loses no count', () => {
  const lines = tellOwn([10, 15, 20, 25].map((seconds) => [seconds, 'requests', { requests: 500, replies: 499 }]))
  assert.deepEqual(lines, ['passed on 500 requests and 499 replies', 'passed on 1,500 requests and 1,497 replies'])
})

test('a bot shows what it sends and hears, but no text of a direct message', () => {
  const own = { user: 'nara', channel: 'fado', text: 'Boa noite' }
  const lines = tellOwn([
    [0, 'sent a message', own],
    [0, 'received', own],
    [1, 'received', own],
    [1, 'received', { user: 'rui', channel: 'fado', text: `\n${'音'.repeat(60)}` }],
    [2, 'received a direct message', { user: 'rui', text: 'a secret' }],
  ])
  assert.deepEqual(lines, [
    'sent to #fado: Boa noite',
    'heard nara on #fado: Boa noite',
    `heard rui on #fado: \\n${'音'.repeat(24)}…`,
    'heard a direct message from rui',
  ])
})

test('a bot that retries omits the advice to retry', () => {
  const refusal = { service: 'login', description: 'a server is slow; try again' }
  assert.deepEqual(tellOwn([[0, 'no answer yet, trying again', refusal]]), [
    'login has to wait: a server is slow; trying again',
  ])
})

test('the common log leaves out routine work, and says once that ref is down and once that it is back', () => {
  const lines = tell([
    [0, 'broker', 'requests', { requests: 3, replies: 3 }],
    [0, 'bot-1', 'sent a message', { channel: 'fado', text: 'x' }],
    [0, 'server-1', 'heartbeat', { rank: 1 }],
    [1, 'server-1', 'ref is down', { level: 40, silent: [] }],
    [1, 'server-3', 'ref is down', { level: 40, silent: [] }],
    [5, 'server-3', 'ref is down', { level: 40, silent: [2] }],
    [6, 'console', 'the cluster does not answer', { level: 40, cause: 'ref' }],
    [9, 'server-1', 'ref is back', { away_ms: 9000 }],
    [9, 'server-3', 'ref is back', { away_ms: 9100 }],
    [9, 'broker', 'no worker', { level: 40, backEnd: 'mean' }],
  ])
  assert.deepEqual(
    lines.map((line) => line.slice(20)),
    [
      'WARN ref is down: the servers go on, but no new one can join',
      'ref is back after 9.0 s',
      'WARN no worker for mean is connected: its requests fail',
    ],
  )
})

test('a view that a server issues says so, and each server says when its order stands still', () => {
  const view = { view: 5, members: [1, 3], quorum: 2, left_out: [2], stopped: [], back: [], joined: [] }
  const lines = tell([
    [0, 'server-1', 'new view', { level: 40, role: 'server', ...view }],
    [9, 'server-1', 'the order stands still', { level: 40, silent: [3] }],
    [20, 'server-1', 'the order goes on', { stalled_ms: 16_000 }],
  ])
  assert.deepEqual(
    lines.map((line) => line.slice(10)),
    [
      'server-1  this server stands in for ref and issues view 5',
      'server-1  WARN server 2 is gone; servers 1 and 3 go on',
      'server-1  WARN the order stands still on this server, which waits for server 3',
      'server-1  the order goes on after 16.0 s',
    ],
  )
})

test('neither a joining server nor a start that still lacks a server causes a warning', () => {
  const change = { level: 40, ...view([1, 2], { left_out: [3], joined: [1] }) }
  assert.deepEqual(
    tellOwn([
      [0, 'new view', change],
      [1, 'new view', { ...change, restarted: true }],
    ]),
    [
      'WARN server 3 is gone; servers 1 and 2 go on',
      'server 1 joined',
      'servers 1 and 2 are the cluster; writes need 2 of them',
    ],
  )
})

test('any warning or error is a sentence that breaks between words', () => {
  const fields = { why: 'the disk\nis odd', freeBytes: 5, files: ['a.jsonl', 'b.jsonl'], clock: 3, suppressed: 2 }
  const err = { message: 'no room', stack: 'Error: no room\n    at here (a.js:1:1)' }
  const lines = tellOwn([
    [0, 'something that has no sentence of its own has gone wrong', { level: 40, ...fields }],
    [0, 'ref crashed', { level: 60, err }],
  ])
  assert.deepEqual(lines, [
    'WARN something that has no sentence of its own has gone wrong: the',
    '     disk\\nis odd (free bytes: 5; files: a.jsonl, b.jsonl; 2 more were',
    '     not logged)',
    'ERROR ref crashed: no room',
    'at here (a.js:1:1)',
  ])
})

test('a flood of records of any kind is summed up', () => {
  const flood = Array.from({ length: 500 }, (): [number, string, LogRecord] => [0, 'refused', { level: 40 }])
  assert.deepEqual(tellOwn([...flood, [1, 'published']]).slice(9), ['WARN refused', '… and 490 more lines like those'])
})

test('the log advises MessagePack for a request that is text', () => {
  assert.throws(() => decodeRequest(Buffer.from('{"service":"users"}')), /send MessagePack/)
})
