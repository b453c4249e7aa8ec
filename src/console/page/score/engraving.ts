/** Gives everything in a score its place in pixels. This file draws nothing and needs no browser. */
import { type Box, Paper, type Point, type Stroke, TEXT_HEIGHT, textBox } from './labels.ts'
import { type Arrow, arrowsOf, isServer, layOut, type Note } from './notes.ts'
import { piecesOf, type Slur, slurOf } from './slurs.ts'

export type Manuscript = {
  /** Each process's notes must be in the order in which they happened. Keep the array the same between renders. */
  notes: readonly Note[]
  /** For each note, the texts that may stand beside it. The first one that finds a free place is written. */
  labels?: ReadonlyMap<Note, readonly string[]> | undefined
  /** Processes that get a line even if they have no notes. */
  processes?: readonly string[] | undefined
  /** A moment to point out, with a text after it. With `before`, the time up to it is shaded. */
  mark?: { note: Note; text: string; before?: string } | undefined
  /** In the score of a single event: its position, and the servers that have written it there. */
  event?: { position: number; written: readonly string[] } | undefined
  /** Places the notes by their machines' own clocks, and shows their Lamport times. */
  byClocks?: boolean | undefined
}

export type Look = 'note' | 'bar' | 'mark'
export type Label = { text: string; look: Look; box: Box; note?: Note }

export type Typesetter = {
  widthOf(text: string, look: Look): number
  /** The text at the bar line of a position. */
  barText(position: number): string
}

export type Engraving = {
  width: number
  height: number
  /** The height of each process's line. */
  lines: ReadonlyMap<string, number>
  points: ReadonlyMap<Note, Point>
  arrows: (Slur & { arrow: Arrow })[]
  bars: Stroke[]
  mark: Stroke | undefined
  /** Nothing crosses a label. One that has no free place beside its note is left out. */
  labels: Label[]
  /** How far the score must be scrolled for the mark to be in view. */
  scroll: number
}

/** A sheet narrower than this is a phone's. */
const NARROW = 520
/** The lines are so far apart that a label is clearly nearer to its own line than to the next. */
const LINE_GAP = 40
const SERVER_GAP = 58
/** How far a bar line reaches beyond the outer lines that it crosses, and how far a server's own short bar does. */
const BAR_REACH = 11
const TICK_REACH = 7
/** The distance from a line to the labels beside it. */
const LABEL_GAP = 6
const FERMATA_HEIGHT = 14
const MARK_GAP = 8
const MAX_ZOOM = 4

/** @param room the width in which the score is seen without scrolling */
export function engrave(manuscript: Manuscript, room: number, typesetter: Typesetter): Engraving {
  const { notes, mark } = manuscript
  const heading = headingOf(mark, room < NARROW, typesetter)
  const { xs, width } = spread(manuscript, room, heading)
  const lines = linesOf(manuscript, heading.height + TEXT_HEIGHT + LABEL_GAP + 1)
  const lowest = Math.max(0, ...lines.values())
  const points = new Map([...xs].map(([note, x]) => [note, { x, y: lines.get(note.process)! }]))
  const signs = [...points].map(([note, point]) => ({ note, box: signOf(note, point) }))
  const arrows = arrowsOf(notes).map((arrow) => {
    const others = signs.filter(({ note }) => note !== arrow.from && note !== arrow.to).map(({ box }) => box)
    return { arrow, ...slurOf({ from: points.get(arrow.from)!, to: points.get(arrow.to)! }, others) }
  })
  const bars = barsOf(manuscript, points, lines)
  const barStrokes = bars.flatMap(({ strokes }) => strokes)
  const markX = mark && xs.get(mark.note)
  const markStroke = markX === undefined ? undefined : upright(markX, 0, lowest + BAR_REACH)
  const foot = lowest + BAR_REACH + LABEL_GAP
  const height = foot + TEXT_HEIGHT + 1
  const staves = [...lines.values()].map((y) => ({ from: { x: 0, y }, to: { x: width, y } }))
  const paper = new Paper(
    { width, height },
    [...staves, ...arrows.flatMap(piecesOf), ...barStrokes, ...(markStroke ? [markStroke] : [])],
    signs.map(({ box }) => box),
  )

  const labels: Label[] = []
  const write = (label: Omit<Label, 'box'>, places: (width: number) => Box[]): boolean => {
    const box = paper.claim(places(typesetter.widthOf(label.text, label.look)))
    if (box !== undefined) labels.push({ ...label, box })
    return box !== undefined
  }
  // Above the first line and below the last there are rows that no arrow reaches, so these texts always have room.
  if (markX !== undefined) {
    for (const [row, text] of heading.before.entries())
      write({ text, look: 'mark' }, (size) => [textBox(markX - MARK_GAP - size, row * TEXT_HEIGHT, size)])
    for (const [row, text] of heading.after.entries())
      write({ text, look: 'mark' }, (size) => [textBox(markX + MARK_GAP, row * TEXT_HEIGHT, size)])
  }
  for (const { position, x, top, bottom } of bars) {
    const tops = manuscript.event ? [foot] : [bottom + LABEL_GAP, top - LABEL_GAP - TEXT_HEIGHT]
    write({ text: typesetter.barText(position), look: 'bar' }, (size) => beside(x, tops, size))
  }
  for (const [note, point] of points) {
    const texts = manuscript.byClocks ? ('link' in note ? [String(note.clock)] : []) : manuscript.labels?.get(note)
    for (const text of texts ?? [])
      if (write({ text, look: 'note', note }, (size) => placesAt(note, point, size, manuscript.byClocks))) break
  }
  const isMarkInView = markX === undefined || markX + heading.right <= room
  const scroll = isMarkInView ? 0 : markX - Math.max(heading.left, Math.min(room * 0.6, room - heading.right))
  return { width, height, lines, points, arrows, bars: barStrokes, mark: markStroke, labels, scroll }
}

const upright = (x: number, top: number, bottom: number): Stroke => ({ from: { x, y: top }, to: { x, y: bottom } })

/** The rows of text on both sides of the mark, and the room that they need. */
type Heading = { before: string[]; after: string[]; left: number; right: number; height: number }

function headingOf(mark: Manuscript['mark'], isNarrow: boolean, { widthOf }: Typesetter): Heading {
  const rowsOf = (text: string | undefined): string[] => (text === undefined ? [] : isNarrow ? halves(text) : [text])
  const roomFor = (rows: string[]): number => Math.max(0, ...rows.map((row) => widthOf(row, 'mark') + MARK_GAP + 3))
  const [before, after] = [rowsOf(mark?.before), rowsOf(mark?.text)]
  const height = Math.max(before.length, after.length) * TEXT_HEIGHT
  return { before, after, left: roomFor(before), right: roomFor(after), height }
}

/** Breaks a text at the space that is nearest to its middle. */
function halves(text: string): string[] {
  const offCentre = (index: number): number => Math.abs(index - text.length / 2 - 1)
  const [at] = [...text.matchAll(/ /g)].map(({ index }) => index).sort((a, b) => offCentre(a) - offCentre(b))
  return at === undefined ? [text] : [text.slice(0, at), text.slice(at + 1)]
}

/**
 * Stretches a short score to fill the room. The story of one event is also squeezed into it, until its notes touch.
 * Whatever is still too long scrolls.
 */
function spread({ notes, mark, event, byClocks }: Manuscript, room: number, heading: Heading) {
  const margin = room < NARROW ? 16 : 44
  const at = (zoom: number) => {
    const places = layOut(notes, byClocks, zoom)
    const marked = (mark && places.get(mark.note)) ?? 0
    const start = Math.max(margin, heading.left - marked)
    const end = start + Math.max(Math.max(0, ...places.values()) + margin, marked + heading.right)
    const xs = new Map([...places].map(([note, place]) => [note, start + place]))
    return { xs, width: Math.max(room, Math.ceil(end)) }
  }
  let [fitting, tooLarge] = [event && !byClocks ? 0 : 1, MAX_ZOOM]
  while (tooLarge - fitting > 0.005) {
    const zoom = (fitting + tooLarge) / 2
    if (at(zoom).width > room) tooLarge = zoom
    else fitting = zoom
  }
  return at(fitting)
}

/** Clients are at the top, servers at the bottom, and the others between them. An event's own client comes first. */
function linesOf({ notes, processes = [], event }: Manuscript, top: number): Map<string, number> {
  const first = event && notes[0]?.process
  const section = (name: string): number =>
    isServer(name) ? 3 : /^(broker|proxy|ref)\b/.test(name) ? 2 : name === first ? 0 : 1
  const sorted = [...new Set([...notes.map(({ process }) => process), ...processes])].sort(
    (a, b) => section(a) - section(b) || a.localeCompare(b, 'en', { numeric: true }),
  )
  // A fermata on the first line needs room above it.
  let y = top + (isServer(sorted[0] ?? '') ? FERMATA_HEIGHT : 0)
  return new Map(
    sorted.map((name, index) => {
      if (index > 0) y += isServer(name) ? SERVER_GAP : LINE_GAP
      return [name, y]
    }),
  )
}

/**
 * A bar line stands where the last server wrote a position, and has a gap at each server that has not written it.
 * Each server that wrote it sooner has a short bar of its own.
 */
function barsOf({ event }: Manuscript, points: Engraving['points'], lines: Engraving['lines']) {
  const writes = new Map<number, Point[]>()
  for (const [note, point] of points) {
    if (note.kind !== 'ordered') continue
    const position = event?.position ?? note.last
    writes.set(position, [...(writes.get(position) ?? []), point])
  }
  return [...writes].map(([position, own]) => {
    const { x } = own.at(-1)!
    const ys = new Set([...own.map(({ y }) => y), ...(event?.written.flatMap((name) => lines.get(name) ?? []) ?? [])])
    const [top, bottom] = [Math.min(...ys) - BAR_REACH, Math.max(...ys) + BAR_REACH]
    const gaps = [...lines.values()].filter((y) => y > top && y < bottom && !ys.has(y))
    const ends = [...gaps.map((y) => y - BAR_REACH), bottom]
    const strokes = [
      ...[top, ...gaps.map((y) => y + BAR_REACH)].map((start, index) => upright(x, start, ends[index]!)),
      ...own.slice(0, -1).map((point) => upright(point.x, point.y - TICK_REACH, point.y + TICK_REACH)),
    ]
    return { position, x, top, bottom, strokes }
  })
}

/** The room that a note's head or fermata takes. */
const signOf = ({ kind }: Note, { x, y }: Point): Box =>
  kind === 'stored'
    ? { left: x - 9, right: x + 9, top: y - FERMATA_HEIGHT, bottom: y }
    : { left: x - 7, right: x + 7, top: y - LABEL_GAP, bottom: y + LABEL_GAP }

/** The places for a note's label, the best first. */
function placesAt(note: Note, { x, y }: Point, width: number, byClocks = false): Box[] {
  // The Lamport times are what a score by the clocks is about, so they may stand further from their notes.
  return (byClocks ? [0, 6, 12, 18, 23] : [0]).flatMap((distance) => {
    const [above, below] = [y - LABEL_GAP - TEXT_HEIGHT - distance, y + LABEL_GAP + distance]
    // A fermata stands on its line, and its label reads best right beside it.
    if (note.kind === 'stored') return [...beside(x, [above], width), ...beside(x, [below], width)]
    // Arrows reach the clients from below, so their labels are better placed above.
    return beside(x, isServer(note.process) ? [below, above] : [above, below], width)
  })
}

/** Places for a text in these rows: centred on `x`, then further and further aside, until it is just beside `x`. */
function beside(x: number, tops: readonly number[], width: number): Box[] {
  const shifts = [0, width / 4, width / 2 - 4, width / 2 + 5, width / 2 + 11, width / 2 + 17]
  return shifts.flatMap((shift) =>
    tops.flatMap((top) => [-shift, shift].map((by) => textBox(x + by - width / 2, top, width))),
  )
}
