/** What a queue sends, and keeps, when the server in the listener's thread stops answering in the usual way. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { ClusterLink } from '../../../src/amqp/listener/link/link.ts'
import { Additions } from '../../../src/amqp/listener/queues/additions.ts'
import { Takes } from '../../../src/amqp/listener/queues/takes.ts'
import { Term } from '../../../src/amqp/listener/term.ts'
import type { WatchEnd } from '../../../src/protocol/direct-link.ts'
import type { Data } from '../../../src/protocol/envelope.ts'

/** A term whose server answers and ends its watches only when the test says so. */
function termWithServer() {
  const submitted: { data: Data; answer(reply: Data): void }[] = []
  const watches: ((why: WatchEnd) => void)[] = []
  const link: ClusterLink = {
    isDirect: true,
    call: () => new Promise(() => {}),
    submit(requests, onAttempt) {
      for (const request of requests) submitted.push({ data: request.data, answer: (got) => onAttempt(request, got) })
    },
    watchQueue(_, onEnd) {
      watches.push(onEnd)
      return () => {}
    },
    watchTerm: () => () => {},
  }
  return { term: new Term(link, 1), submitted, watches }
}

test('a dormant queue leaves no sleeper behind if both the server and the link end its watch', ({ mock }) => {
  const { term, watches } = termWithServer()
  const sleepers = new Set<() => void>()
  term.dormancy.isOn = true
  mock.method(term.dormancy, 'sleep', (_: number, wake: () => void) => {
    sleepers.add(wake)
    return () => sleepers.delete(wake)
  })
  const takes = new Takes(term, 'listener', { queue: 'q', made: 7, hasLarge: false, ordersByDue: false }, true)
  const wait = { isOver: false, onOver: null as (() => void) | null, credit: () => 1 }
  takes.begin(1, 0, { wait }, () => {})
  watches[0]!('poll')
  watches[0]!('poll')
  wait.onOver!()
  assert.equal(sleepers.size, 0)
})

test('the messages that wait for a deleted queue fail without being sent', async () => {
  const { term, submitted } = termWithServer()
  const additions = new Additions({ term, channel: 'q', onSending() {}, onStored() {}, warn() {} })
  const answers: string[] = []
  const add = (payload: string): void =>
    additions.add({
      job: { payload },
      bytes: 1,
      original: undefined,
      delay: undefined,
      onAnswer: (error) => answers.push(`${payload}: ${error?.message}`),
    })
  add('under way')
  await nextTurn()
  add('gathered')
  additions.giveUp(new Error('deleted'))
  submitted[0]!.answer({ ns: [8] })
  await nextTurn()
  add('late')
  await nextTurn()
  assert.deepEqual(
    submitted.map(({ data }) => data.jobs),
    [[{ payload: 'under way' }]],
  )
  assert.deepEqual(answers, ['under way: deleted', 'gathered: deleted', 'late: deleted'])
})
