/** Each check of a chaos run with AMQP clients finds its violation in a run that is otherwise clean. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Findings, judgeAmqp } from '../../../chaos/amqp/checks.ts'
import type { Answer, ConsumerChannel, Ledger } from '../../../chaos/amqp/ledger.ts'
import type { Line } from '../../support/clients/history.ts'

type Fields = Record<string, unknown>
type Run = Ledger & { lines: Map<number, Fields> }

const message = (channel: string, payload: string): Fields => ({ channel, payload, with: 'a request' })
const take = (queue: string, max: number, term: number): Fields => ({ op: 'take', queue, max, term, large: true })
const finish = (queue: string, term: number, fields: Fields): Fields => ({ op: 'finish', queue, term, ...fields })

/**
 * In term 10, `a` acks p/0 and closes with p/1 and p/2, and `r` takes all of `right`. Then `b` gets p/1, and the
 * listener dies. In term 210, `c` rejects p/1 and acks p/2, and `d` gets the dead letter.
 */
function cleanRun(): Run {
  let time = 0
  const channel = (name: string, queue: string, ...got: [string, Answer | null][]): ConsumerChannel => ({
    name,
    queue,
    deliveries: got.map(([body, answer]) => ({
      body: body.slice(0, 3),
      redelivered: body.endsWith('!'),
      at: ++time,
      answer,
    })),
    closedAt: name === 'b' ? null : ++time,
  })
  const lines: [number, Fields][] = [
    [10, { op: 'hold', name: 'one' }],
    ...['a', 'b', 'r'].map((name, i): [number, Fields] => [20 + i, message('greetings', name)]),
    ...[0, 1, 2].map((i): [number, Fields] => [30 + i, message('left', `p/${i}`)]),
    ...[0, 1, 2].map((i): [number, Fields] => [40 + i, message('right', `p/${i}`)]),
    [100, take('left', 3, 10)],
    [110, finish('left', 10, { done: [{ n: 30 }] })],
    [120, finish('left', 10, { failed: [31, 32].map((n) => ({ n, attempt: 1 })) })],
    [130, take('right', 3, 10)],
    [140, finish('right', 10, { done: [{ n: 40 }, { n: 41 }, { n: 42 }] })],
    [150, take('left', 1, 10)],
    [200, { op: 'hold', name: 'other' }],
    [210, { op: 'hold', name: 'other', now: 5000 }],
    [220, finish('left', 10, { id: 'late', done: [{ n: 31, attempt: 2 }], skipped: 'lease_lost' })],
    ...['c', 'd'].map((name, i): [number, Fields] => [230 + i, message('greetings', name)]),
    [240, take('left', 5, 210)],
    [
      250,
      finish('left', 210, {
        done: [
          { n: 31, attempt: 3, result: 'rejected' },
          { n: 32, attempt: 2 },
        ],
      }),
    ],
    [251, message('dead', 'p/1')],
    [260, take('dead', 1, 210)],
    [270, finish('dead', 210, { done: [{ n: 251 }] })],
  ]
  return {
    lines: new Map(lines),
    publishers: [{ name: 'p', sent: 4, confirmed: [0, 1] }],
    consumers: [
      channel('a', 'left', ['p/0', 'ack'], ['p/1', null], ['p/2', null]),
      channel('r', 'right', ['p/0', 'ack'], ['p/1', 'ack'], ['p/2', 'ack']),
      channel('b', 'left', ['p/1!', null]),
      channel('c', 'left', ['p/1!', 'reject'], ['p/2!', 'ack']),
      channel('d', 'dead', ['p/1', 'ack']),
    ],
  }
}

function judge({ lines, ...ledger }: Run): Findings {
  const all = [...lines].sort(([a], [b]) => a - b).map(([n, fields]): Fields => ({ n, id: `${n}`, now: n, ...fields }))
  return judgeAmqp(ledger, all as Line[]).findings
}

const of = ({ consumers }: Run, name: string): ConsumerChannel => consumers.find((one) => one.name === name)!

test('a run with a closed channel, a dead listener and a dead letter is clean', () => {
  assert.deepEqual(judge(cleanRun()), { A1: [], A2: [], A3: [], A4: [], A5: [] })
})

const VIOLATIONS: [invariant: keyof Findings, finding: string, spoil: (run: Run) => unknown][] = [
  ['A1', 'right: p/3 is lost', (run) => run.publishers[0]!.confirmed.push(3)],
  ['A1', 'right: p/2 is stored 2 times', (run) => run.lines.set(300, message('right', 'p/2'))],
  ['A1', 'left: p/9 is stored, but nobody sent it', (run) => run.lines.set(300, message('left', 'p/9'))],
  ['A1', 'dead: p/1 is lost', (run) => run.lines.delete(251)],
  ['A1', 'dead: p/1 is stored 2 times', (run) => run.lines.set(252, message('dead', 'p/1'))],
  ['A1', 'right: p/2 was never delivered', (run) => of(run, 'r').deliveries.pop()],
  ['A1', 'dead: p/1 is still in the queue', (run) => run.lines.delete(270)],
  ['A1', 'dead: p/1 has left without its ack', (run) => Object.assign(of(run, 'd').deliveries[0]!, { answer: null })],
  [
    'A2',
    'right: p/0 is stored after p/1',
    (run) => run.lines.set(40, message('right', 'p/1')).set(41, message('right', 'p/0')),
  ],
  ['A2', 'right: r got p/1 after p/2', (run) => of(run, 'r').deliveries.reverse()],
  ['A2', 'left: c got p/1 out of turn', (run) => of(run, 'c').deliveries.reverse()],
  ['A2', 'left: b got p/2 out of turn', (run) => Object.assign(of(run, 'b').deliveries[0]!, { body: 'p/2' })],
  [
    'A2',
    'line 160 finishes job 32 of left, whose turn it was not',
    (run) => run.lines.set(160, finish('left', 10, { released: [32] })),
  ],
  [
    'A3',
    'left: b got p/1 again, without redelivered',
    (run) => Object.assign(of(run, 'b').deliveries[0]!, { redelivered: false }),
  ],
  [
    'A3',
    'left: c got p/2 without redelivered, but its term did not have the first attempt',
    (run) => of(run, 'a').deliveries.pop() && Object.assign(of(run, 'c').deliveries[1]!, { redelivered: false }),
  ],
  [
    'A3',
    'left: c got p/2, although a had closed after its ack',
    (run) => Object.assign(of(run, 'a').deliveries[2]!, { answer: 'ack' }),
  ],
  [
    'A4',
    'left: no single event has returned the 2 messages that a held at its end',
    (run) => {
      for (const n of [31, 32]) run.lines.set(89 + n, finish('left', 10, { failed: [{ n, attempt: 1 }] }))
    },
  ],
  // The new term's first take has left out the message that the dead listener held.
  ['A2', 'line 250 finishes job 32 of left, whose turn it was not', (run) => run.lines.set(240, take('left', 1, 210))],
  ['A5', 'line 220 is of an old term, and was not skipped', (run) => delete run.lines.get(220)!.skipped],
  [
    'A5',
    'line 221 is of an old term, and was not skipped',
    (run) => run.lines.set(221, { ...message('dead', 'p/1'), with: 'late' }),
  ],
]

for (const [invariant, finding, spoil] of VIOLATIONS)
  test(`the check of ${invariant} finds that ${finding.replace(/^(\w+): (.*)/, '$2, in the queue "$1"')}`, () => {
    const run = cleanRun()
    spoil(run)
    const findings = judge(run)
    assert.ok(findings[invariant].includes(finding), JSON.stringify(findings))
  })

test('a paused listener may still deliver what it had taken in its term', () => {
  const run = cleanRun()
  of(run, 'b').deliveries[0]!.at = 100
  assert.deepEqual(judge(run).A3, [])
})
