/** The places in a score, for clusters of every size and all kinds of timing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { type Engraving, engrave, type Manuscript, type Typesetter } from '../../../src/console/page/score/engraving.ts'
import { findJourney, mainMessagesOf, outlineOf } from '../../../src/console/page/score/journey.ts'
import type { Box, Point } from '../../../src/console/page/score/labels.ts'
import { arrowsOf, type Note } from '../../../src/console/page/score/notes.ts'
import type { PublicLine } from '../../../src/protocol/console/live.ts'
import type { Happening, MessageLink } from '../../../src/protocol/trace.ts'

/** The room for the score on a phone of 390 px, and on a desktop. */
const PHONE = 299
const DESKTOP = 1090
const LABELS = ['on disk, 4.2 ms', '4.2 ms']
const RUNS = { numRuns: 80 }

const scenes = fc.record({
  size: fc.integer({ min: 1, max: 7 }),
  maker: fc.nat(),
  /** This server is down, unless it is the maker or the majority needs it. */
  killed: fc.nat(9),
  /** A login has no listeners, and a direct message has one. */
  listeners: fc.nat(3),
  /** A client outside the cluster has no trace. */
  isAskerTraced: fc.boolean(),
  /** The steps take these times in turn, from nothing to seconds. */
  delays: fc.array(fc.oneof(fc.constantFrom(0, 0.01, 40, 3000), fc.integer({ min: 0, max: 9 })), {
    minLength: 1,
    maxLength: 41,
    size: 'max',
  }),
  skews: fc.array(fc.integer({ min: -900, max: 900 }), { minLength: 1 }),
  room: fc.oneof(fc.constantFrom(PHONE, DESKTOP), fc.integer({ min: 230, max: 1200 })),
  letter: fc.constantFrom(5.5, 6.5, 7.5),
})
type Scene = typeof scenes extends fc.Arbitrary<infer Value> ? Value : never

/** The traces of one request, and its journey. */
function perform({ size, delays, skews, listeners, ...scene }: Scene) {
  const all = Array.from({ length: size }, (_, index) => `server-${index + 1}`)
  const maker = all[scene.maker % size]!
  const live = all.filter((name, index) => name === maker || size < 3 || index !== scene.killed)
  const quorum = Math.floor(size / 2) + 1
  const line: PublicLine = { log: 'chat', n: 1234, clock: 0, origin: `${maker}@1`, seq: 1, id: 'id' }
  const traces = new Map<string, Note[]>()
  let clock = 1000
  const note = (process: string, after: number, happening: Happening): number => {
    const at = after + delays[++clock % delays.length]!
    const skewMs = skews[(all.indexOf(process) + 1) % skews.length]!
    traces.set(process, [...(traces.get(process) ?? []), { ...happening, process, at, clock, skewMs }])
    return at
  }
  const send = (from: string, to: string[], after: number, link: MessageLink, message: string): number[] => {
    const at = note(from, after, { kind: 'sent', link, message, ids: [line.id] })
    const carried = clock
    return to.map((process) => note(process, at, { kind: 'received', link, message, carried, ids: [line.id] }))
  }
  const peersOf = (server: string): string[] => live.filter((name) => name !== server)

  const [asked] = send('ana', ['broker'], 0, 'client>broker', 'request')
  const [taken] = send('broker', [maker], asked!, 'broker>server', 'request')
  line.clock = ++clock
  const copied = send(maker, peersOf(maker), taken!, 'server>server events', maker)
  const acks = [maker, ...peersOf(maker)].map((server, index) => {
    const stored = note(server, copied[index - 1] ?? taken!, { kind: 'stored', seqs: { [line.origin]: 1 } })
    return Math.max(stored, ...send(server, peersOf(server), stored, 'server>server ack', server))
  })
  const safe = acks.toSorted((a, b) => a - b)[quorum - 1]!
  send('broker', ['ana'], send(maker, ['broker'], safe, 'server>broker', 'reply')[0]!, 'broker>client', 'reply')
  for (const server of live) note(server, Math.max(...acks), { kind: 'ordered', log: 'chat', first: 1234, last: 1234 })
  if (listeners > 0) {
    const [published] = send(maker, ['proxy'], safe, 'server>proxy', 'news')
    send('proxy', ['rui', 'ana', 'bia'].slice(0, listeners), published!, 'proxy>client', 'news')
  }
  if (!scene.isAskerTraced) traces.delete('ana')
  for (const notes of traces.values()) notes.sort((a, b) => a.at - b.at)
  return { all, traces, line, journey: findJourney(traces, line, quorum)! }
}

/** The same request as each view draws it. */
function viewsOf(scene: Scene) {
  const { all, traces, line, journey } = perform(scene)
  const { note } = journey.steps.find(({ milestone }) => milestone === 'safe')!
  const story = {
    labels: new Map(journey.steps.map((step) => [step.note, step.milestone === 'ordered' ? [] : LABELS])),
    processes: all,
    event: { position: line.n, written: journey.written },
  }
  const mark = { note, before: 'could still be lost', text: 'can no longer be lost' }
  return {
    outline: { ...story, mark, notes: outlineOf(journey, line) },
    whole: { ...story, mark, notes: journey.notes },
    byClocks: { ...story, byClocks: true, notes: mainMessagesOf(journey, line) },
    simulator: { notes: [...traces.values()].flat(), processes: all, mark: { note, text: 'server 2: killed' } },
  } satisfies Record<string, Manuscript>
}

const typesetterOf = ({ letter }: Scene): Typesetter => ({
  widthOf: (text) => text.length * letter,
  barText: (position) => `position ${position}`,
})

/** Points on everything that is drawn, a few pixels apart. */
function* inkOf({ width, lines, arrows, bars, mark, points }: Engraving): Generator<Point> {
  const staves = [...lines.values()].map((y) => ({ from: { x: 0, y }, to: { x: width, y } }))
  const heads = arrows.map(({ to, target }) => ({ from: to, to: target }))
  const straight = [...staves, ...heads, ...bars, ...(mark ? [mark] : [])].map((stroke) => ({
    ...stroke,
    control: stroke.from,
  }))
  for (const { from, control, to } of [...straight, ...arrows]) {
    const steps = 1 + Math.ceil(Math.hypot(to.x - from.x, to.y - from.y) / 3)
    for (let step = 0; step <= steps; step++) {
      const between = (a: number, b: number): number => a + ((b - a) * step) / steps
      const along = (axis: 'x' | 'y') => between(between(from[axis], control[axis]), between(control[axis], to[axis]))
      yield { x: along('x'), y: along('y') }
    }
  }
  for (const [{ kind }, { x, y }] of points) if (kind === 'stored') yield { x, y: y - 11 }
}

const isNear = ({ x, y }: Point, box: Box): boolean =>
  x > box.left - 2 && x < box.right + 2 && y > box.top - 2 && y < box.bottom + 2
const areApart = (a: Box, b: Box): boolean =>
  a.right <= b.left || b.right <= a.left || a.bottom <= b.top || b.bottom <= a.top

test('no arrow, line, note or other label crosses a label, and no label leaves the sheet', async () => {
  await fc.assert(
    fc.property(scenes, (scene) => {
      for (const [view, manuscript] of Object.entries(viewsOf(scene))) {
        const engraving = engrave(manuscript, scene.room, typesetterOf(scene))
        const { labels, width, height } = engraving
        for (const point of inkOf(engraving)) {
          const crossed = labels.find(({ box }) => isNear(point, box))
          if (crossed) assert.fail(`${view}: "${crossed.text}" is crossed at ${point.x}, ${point.y}`)
        }
        for (const [index, { text, box }] of labels.entries()) {
          assert.ok(box.left >= 0 && box.right <= width && box.top >= 0 && box.bottom <= height, `${view}: ${text}`)
          for (const other of labels.slice(0, index)) assert.ok(areApart(box, other.box), `${view}: ${text}`)
        }
      }
    }),
    RUNS,
  )
})

test('the label of a note is at least twice as far from the next server as from its own line', async () => {
  await fc.assert(
    fc.property(scenes, (scene) => {
      const { labels, lines } = engrave(viewsOf(scene).whole, scene.room, typesetterOf(scene))
      for (const { note, box } of labels) {
        if (!note?.process.startsWith('server-')) continue
        const distanceTo = (name: string): number => Math.abs((box.top + box.bottom) / 2 - lines.get(name)!)
        for (const other of lines.keys())
          assert.ok(other === note.process || distanceTo(other) >= 2 * distanceTo(note.process), other)
      }
    }),
    RUNS,
  )
})

test('a story always has its position at a straight bar line, and opens with the safe moment in view', async () => {
  await fc.assert(
    fc.property(scenes, (scene) => {
      const { outline, whole } = viewsOf(scene)
      for (const manuscript of [outline, whole]) {
        const { labels, bars, scroll, width } = engrave(manuscript, scene.room, typesetterOf(scene))
        const heading = labels.filter(({ look }) => look === 'mark')
        assert.equal(heading.map(({ text }) => text).join(' '), 'could still be lost can no longer be lost')
        assert.ok(scroll >= 0)
        const left = Math.min(scroll, width - scene.room)
        assert.ok(heading.every(({ box }) => box.left >= left && box.right <= left + scene.room))
        assert.ok(labels.some(({ text }) => text === 'position 1234'))
        assert.ok(bars.length > 0 && bars.every(({ from, to }) => from.x === to.x))
      }
    }),
    RUNS,
  )
})

test('the outline of a story has only the acknowledgements to its own server, and fits a desktop', async () => {
  await fc.assert(
    fc.property(scenes, (scene) => {
      const { outline } = viewsOf(scene)
      const acks = arrowsOf(outline.notes).filter(({ to }) => to.link === 'server>server ack')
      assert.equal(acks.length, outline.event.written.length - 1)
      assert.equal(engrave(outline, DESKTOP, typesetterOf(scene)).width, DESKTOP)
    }),
    RUNS,
  )
})

test('with three servers, few notes lose their label', async () => {
  const counts = { outline: { wanted: 0, written: 0 }, byClocks: { wanted: 0, written: 0 } }
  for (const scene of await fc.sample(scenes, { numRuns: 50, seed: 1 })) {
    const views = viewsOf({ ...scene, size: 3 })
    for (const view of ['outline', 'byClocks'] as const) {
      const { notes, labels } = views[view]
      counts[view].wanted += notes.filter((note) => view === 'byClocks' || labels.get(note)?.length).length
      counts[view].written += engrave(views[view], DESKTOP, typesetterOf(scene)).labels.filter(
        ({ note }) => note,
      ).length
    }
  }
  for (const [view, { wanted, written }] of Object.entries(counts))
    assert.ok(written > 0.9 * wanted, `${view}: ${written} of ${wanted}`)
})
