/** Draws the clocks as text: a table of all processes, and a plot of the servers' offsets over time. Has no side effects. */

import { type Color, plot } from 'simple-ascii-chart'
import { coloured } from '../../../../platform/text/colours.ts'
import { escapeControls } from '../../../../platform/text/controls.ts'
import { table, withCommas } from '../../../../platform/text/table.ts'
import { terminalWidth } from '../../../../platform/text/wrap.ts'
import { withSign } from '../../../../protocol/display/durations.ts'
import type { Room } from '../../../terminal/watch.ts'
import type { Clocks, ProcessClocks } from './read.ts'

const HEAD = ['process', 'lamport', 'before, ms', 'after, ms', '± ms', 'ppm', 'round', 'follows', '']

/** The table's lines, with the coordinator above and the largest difference below. */
export function describeClocks(clocks: Clocks, width = terminalWidth()): string[] {
  const rows = clocks.processes.map(row)
  const widths = HEAD.map((head, column) => Math.max(head.length, ...rows.map((cells) => cells[column]!.length)))
  const right = (cells: readonly string[]): string[] =>
    cells.map((cell, column) => (column === 0 || column === HEAD.length - 1 ? cell : cell.padStart(widths[column]!)))
  const gap = widths.reduce((sum, one) => sum + one + 2, -2) > width ? 1 : 2
  return [headline(clocks), ...table([right(HEAD), ...rows.map(right)], gap), distance(clocks)]
}

function headline({ coordinator, term, round, processes }: Clocks): string {
  if (processes.some(({ state }) => state === 'following'))
    return "no coordinator: with LOG_URL, each server uses its machine's clock"
  if (coordinator === null) return `no coordinator yet (term ${term})`
  return `coordinator: server ${coordinator}, term ${term}, round ${round}`
}

function distance({ apartBeforeMs, apartMs }: Clocks): string {
  if (apartBeforeMs === null || apartMs === null) return 'the difference between the servers’ clocks is not known yet'
  return `largest difference: ${show(apartBeforeMs)} ms uncorrected, ${show(apartMs)} ms corrected`
}

function row({ name, clock, state, time }: ProcessClocks): string[] {
  const about = [escapeControls(name), clock === null ? '-' : show(clock, 0)]
  if (time === undefined) return [...about, '', '', '', '', '', '', clock === null ? 'no answer' : '']
  if (time === null) return [...about, '-', '-', '-', '-', '-', '-', state ?? '']
  const { rawOffsetMs, offsetMs, errorMs, driftPpm, round, coordinator, term, slewing } = time
  // Without a known error, the offsets mean nothing.
  const offsets = errorMs === null ? ['-', '-', 'unknown'] : [signed(rawOffsetMs), signed(offsetMs), show(errorMs)]
  const drift = driftPpm === null ? '-' : signed(driftPpm, 1)
  const leader = coordinator === null ? '-' : `${coordinator} in ${term}`
  const remark = [state === 'installed' ? '' : state, slewing ? 'slewing' : ''].filter(Boolean).join(', ')
  return [...about, ...offsets, drift, String(round), leader, remark]
}

const show = (value: number, digits = 3): string => withCommas(value.toFixed(digits))
const signed = (value: number, digits = 3): string => withSign(value, (size) => show(size, digits), '-')

/** One curve of the plot: a server's corrected offsets in ms, with the seconds since the first reading. */
export type Course = { name: string; points: [seconds: number, offsetMs: number][] }

/** A plot of usual width cannot show more points. */
const MAX_POINTS = 300

/** Adds a reading to the curves. */
export function follow(courses: Map<string, Course>, { processes }: Clocks, seconds: number): void {
  for (const { name, time } of processes) {
    if (time === undefined || time === null || time.errorMs === null) continue
    const course = courses.get(name) ?? { name, points: [] }
    course.points.push([seconds, time.offsetMs])
    if (course.points.length > MAX_POINTS) course.points.shift()
    courses.set(name, course)
  }
}

const MAX_HEIGHT = 14
const LEAST_HEIGHT = 5
const MAX_WIDTH = 100
/** The space that a plot needs around its curves: rows for title, axes and legend, columns for the numbers at the left. */
const FRAME = { rows: 6, columns: 14 }

/** The table, and the largest plot that fits below it. If there is little space, the table has only the servers. */
export function drawClocks(clocks: Clocks, courses: readonly Course[], space: Room, colours: boolean): string[] {
  const servers = { ...clocks, processes: clocks.processes.filter(({ role }) => role === 'server') }
  const width = Math.min(MAX_WIDTH, space.columns - FRAME.columns)
  for (const shown of [clocks, servers]) {
    const lines = describeClocks(shown, space.columns)
    const height = Math.min(MAX_HEIGHT, space.rows - lines.length - FRAME.rows)
    if (height >= LEAST_HEIGHT) return [...lines, '', ...plotCourses(courses, { width, height, colours })]
  }
  return ['the plot needs a taller window', ...describeClocks(clocks, space.columns)]
}

/** Ticks on the time axis; by default, the library draws one for every point. */
const TICKS = 6
const COLOURS: [name: Color, code: number][] = [
  ['ansiCyan', 36],
  ['ansiGreen', 32],
  ['ansiYellow', 33],
  ['ansiMagenta', 35],
  ['ansiBlue', 34],
  ['ansiRed', 31],
]

/** The plot's lines; none until a curve has two points. */
export function plotCourses(
  courses: readonly Course[],
  { width, height, colours }: { width: number; height: number; colours: boolean },
): string[] {
  const drawn = courses.filter(({ points }) => points.length > 1)
  if (drawn.length === 0) return []
  const seconds = drawn.flatMap(({ points }) => points.map(([at]) => at))
  const [from, to] = [Math.min(...seconds), Math.max(...seconds)]
  const [low, high] = offsetRange(drawn)
  const text = plot(
    drawn.map(({ points }) => points),
    {
      width,
      height,
      title: 'corrected clocks against the agreed time, ms, over seconds',
      ...(colours && { color: drawn.map((_, index) => COLOURS[index % COLOURS.length]![0]) }),
      yRange: [low, high],
      // By default, the library labels a row with any value that falls into it: the clocks then seem to meet at 167, not at 0.
      customYAxisTicks: [...new Set([low, 0, high])],
      customXAxisTicks: Array.from({ length: TICKS }, (_, i) => from + ((to - from) * i) / (TICKS - 1)),
      formatter: (value, { axis }) => (axis === 'x' ? Math.round(value) : Number(value.toPrecision(3))),
    },
  )
  const lines = text.split('\n').map((line) => line.trimEnd())
  // The library's own legend takes a row for each curve.
  const legend = drawn.map(({ name }, index) => {
    const mark = coloured('█', COLOURS[index % COLOURS.length]![1], colours)
    return `${mark} ${escapeControls(name)}`
  })
  return [...lines.filter((line) => line !== ''), legend.join('  ')]
}

/** The range of all offsets, extended to include 0, the agreed time. It is never empty. */
function offsetRange(courses: readonly Course[]): [low: number, high: number] {
  const offsets = courses.flatMap(({ points }) => points.map(([, offset]) => offset))
  const [low, high] = [Math.min(0, ...offsets), Math.max(0, ...offsets)]
  return low === high ? [-1, 1] : [low, high]
}
