/** Finding one event's journey among others, and laying it out. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { findJourney } from '../../../src/console/page/score/journey.ts'
import { arrowsOf, layOut, type Note } from '../../../src/console/page/score/notes.ts'
import type { PublicLine } from '../../../src/protocol/console/live.ts'
import type { Happening, MessageLink } from '../../../src/protocol/trace.ts'

const ORIGIN = 'server-1@1'

/** Writes the traces of publishes through server 1. Each note takes one millisecond and one Lamport tick. */
function compose() {
  const traces = new Map<string, Note[]>()
  let time = 0
  let n = 0
  const note = (process: string, happening: Happening): void => {
    time++
    traces.set(process, [...(traces.get(process) ?? []), { ...happening, process, at: time, clock: time, skewMs: 0 }])
  }
  const send = (from: string, to: string[], link: MessageLink, message: string, ids: string[] = []): void => {
    note(from, { kind: 'sent', link, message, ids })
    const carried = time
    for (const process of to) note(process, { kind: 'received', link, message, carried, ids })
  }
  const publish = (others: string[]): PublicLine => {
    const id = `id-${++n}`
    send('ana', ['broker'], 'client>broker', id)
    send('broker', ['server-1'], 'broker>server', id, [id])
    const clock = ++time
    send('server-1', others, 'server>server events', 'server-1')
    for (const server of ['server-1', ...others]) note(server, { kind: 'stored', seqs: { [ORIGIN]: n } })
    for (const server of others) send(server, ['server-1'], 'server>server ack', server)
    send('server-1', ['broker'], 'server>broker', `reply-${n}`, [id])
    send('broker', ['ana'], 'broker>client', `reply-${n}`)
    for (const server of ['server-1', ...others]) note(server, { kind: 'ordered', log: 'chat', first: n, last: n })
    return { log: 'chat', n, clock, origin: ORIGIN, seq: n, id }
  }
  const stepsOf = (line: PublicLine) =>
    findJourney(traces, line, 2)?.steps.map(({ milestone, note }) => `${milestone} ${note.process}`)
  return { traces, note, publish, stepsOf }
}

const BOTH = ['server-2', 'server-3']
const UNTIL_SAFE = ['asked ana', 'taken server-1', 'copied server-1', 'stored server-1', 'safe server-2']

test('a journey has all notes of its event, and none of the events around it', () => {
  const { traces, publish, stepsOf } = compose()
  const all = () => [...traces.values()].flat()
  publish(BOTH)
  const earlier = new Set(all())
  const line = publish(BOTH)
  const own = new Set(all().filter((note) => !earlier.has(note)))
  publish(BOTH)
  assert.deepEqual(findJourney(traces, line, 2)!.focus, own)
  assert.deepEqual(stepsOf(line), [...UNTIL_SAFE, 'stored server-3', 'answered ana', 'ordered server-3'])
})

test('a server that was down writes the line late, and its next fsync belongs to another event', () => {
  const { note, publish, stepsOf } = compose()
  const line = publish(['server-2'])
  note('server-3', { kind: 'ordered', log: 'chat', first: 1, last: 1 })
  publish(BOTH)
  assert.deepEqual(stepsOf(line), [...UNTIL_SAFE, 'answered ana', 'ordered server-3'])
})

test('an event from before the trace, or from a gap in it, does not borrow the notes of a later one', () => {
  const { traces, publish, stepsOf } = compose()
  const early = publish(BOTH)
  traces.clear()
  publish(BOTH)
  const kept = traces.get('server-1')!
  const missed = publish(BOTH)
  const { at, clock, process } = traces.get('server-1')![kept.length]!
  traces.set(process, [...kept, { kind: 'counted', count: 7, until: at + 15, at, clock, process, skewMs: 0 }])
  publish(BOTH)
  assert.equal(stepsOf(early), undefined)
  assert.equal(stepsOf(missed), undefined)
})

test('every arrow points to the right, unless the score is drawn by the clocks', async () => {
  const { traces, publish } = compose()
  publish(BOTH)
  const backwards = (notes: Note[], byClocks: boolean): string[] => {
    const places = layOut(notes, byClocks)
    return arrowsOf(notes).flatMap(({ from, to }) => (places.get(to)! > places.get(from)! ? [] : to.process))
  }
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: -50, max: 50 }), { minLength: traces.size }), (errors) => {
      const notes = [...traces.values()].flatMap((own, index) =>
        own.map((note) => ({ ...note, at: note.at + errors[index]! })),
      )
      assert.deepEqual(backwards(notes, false), [])
    }),
  )
  const skewed = [...traces.values()]
    .flat()
    .map((note) => ({ ...note, skewMs: note.process === 'server-2' ? -500 : 0 }))
  assert.deepEqual(backwards(skewed, true), ['server-2'])
})
