/**
 * What was written for retention policies and erasures to remove or to spare, and the verdict on it. The verdict takes
 * nothing from manifests or low-water marks: it knows only what the clients were told, and the lines in the files.
 */
import type { Data } from '../../src/client/client.ts'

/** Has a limit by size. */
export const BRIEF = 'brief'
/** Has no policy, and a queue without workers. Messages that are erased alternate with others that must stay. */
export const MIXED = 'mixed'
/** Whatever is erased has this in its name or text, and nothing else has. */
export const MARKER = 'forget-me-'
/** The limits of `BRIEF`, which change during a run. */
export const LIMITS = [64 << 10, 96 << 10, 128 << 10] as const

export type Channel = typeof BRIEF | typeof MIXED

export type Ledger = {
  /** The acknowledged texts of each channel that must not be erased. Each was sent after the answer to the last. */
  written: Record<Channel, string[]>
  /** What subscribers have heard. A subscriber begins a new stretch only when it is told `expired`. */
  heard: { channel: Channel; stretches: string[][] }[]
}

export const textOf = ({ message, payload }: Data): string => String(payload ?? message)
export const isMarked = (text: string): boolean => text.includes(MARKER)

/** Whether the ledger answers for a line of the files. */
export const isOfForgetting = ({ queue, channel }: Data): boolean =>
  [BRIEF, MIXED].some((name) => name === (queue ?? channel))

/** @param publications all lines of a server's publications, segments included  @returns a line for each finding */
export function judgeKept({ written }: Ledger, publications: readonly Data[]): string[] {
  return ([BRIEF, MIXED] as const).flatMap((channel) => {
    const lines = publications.filter((line) => line.channel === channel && !isMarked(textOf(line)))
    const { wrong, absent } = compare(written[channel], lines.map(textOf))
    const lost = channel === MIXED ? absent : notExpired(written[channel], absent, lines)
    return [...wrong, ...lost.map((text) => `${short(text)} is lost`)].map((what) => `${channel}: ${what}`)
  })
}

function compare(written: readonly string[], found: readonly string[]): { wrong: string[]; absent: string[] } {
  const places = new Map(written.map((text, place) => [text, place]))
  const wrong = found.flatMap((text, index) => {
    if (!places.has(text)) return `nobody was told that ${short(text)} is stored`
    return index > 0 && places.get(text)! <= places.get(found[index - 1]!)!
      ? `${short(text)} is doubled or out of order`
      : []
  })
  const present = new Set(found)
  return { wrong, absent: written.filter((text) => !present.has(text)) }
}

/** A message may be absent only if it does not fit into the least limit together with all newer ones. */
function notExpired(written: readonly string[], absent: readonly string[], lines: readonly Data[]): string[] {
  const sizes = new Map(lines.map((line) => [textOf(line), Buffer.byteLength(JSON.stringify(line)) + 1]))
  const longest = [...sizes.values()].reduce((most, size) => Math.max(most, size), 0)
  const fitting = new Set<string>()
  let bytes = 0
  for (const text of written.toReversed()) {
    bytes += sizes.get(text) ?? longest
    if (bytes > LIMITS[0]) break
    fitting.add(text)
  }
  return absent.filter((text) => fitting.has(text))
}

/** Each stretch must have no gap, and the last one must reach the end. @returns a line for each finding */
export function judgeHeard({ written, heard }: Ledger): string[] {
  return heard.flatMap(({ channel, stretches }) => {
    const all = written[channel]
    const wrong = stretches.flatMap((stretch) => {
      const from = channel === MIXED ? 0 : all.indexOf(stretch[0]!)
      const at = stretch.findIndex((text, index) => text !== all[from + index])
      return at === -1 ? [] : `heard ${short(stretch[at])} instead of ${short(all[from + at])}`
    })
    if (channel === MIXED && stretches.length > 1) wrong.push('was told `expired`, but there is no rule')
    if (stretches.at(-1)?.at(-1) !== all.at(-1)) wrong.push(`did not hear ${short(all.at(-1))}`)
    return wrong.map((what) => `a subscriber of ${channel} ${what}`)
  })
}

/** Leaves out the padding. */
const short = (text: string | undefined): string => JSON.stringify(text?.replace(/ ?\.+$/, '') ?? null)
