/** Notes, the arrows between them, and their places in a score. This file draws nothing and needs no browser. */
import type { TraceRecord } from '../../../protocol/trace.ts'

/** A trace record and its process. By that process's own clock, it happened at `at + skewMs`. */
export type Note = TraceRecord & { process: string; skewMs: number }
export type MessageNote = Extract<Note, { link: string }>

/** One message, from the note where it was sent to a note where it was received. */
export type Arrow = { from: MessageNote; to: MessageNote }

export const isServer = (process: string): boolean => process.startsWith('server-')
/** Whether a server has received this message from another one through the proxy. */
export const isThroughProxy = (note: Note): boolean => note.kind === 'received' && note.throughProxy === true
export const ownTime = (note: Note): number => note.at + note.skewMs

/** The same for both ends of a message. */
export const keyOf = (note: MessageNote): string =>
  `${note.link} ${note.message} ${note.kind === 'received' ? note.carried : note.clock}`

export function arrowsOf(notes: readonly Note[]): Arrow[] {
  const sent = new Map<string, MessageNote>()
  for (const note of notes) if (note.kind === 'sent') sent.set(keyOf(note), note)
  return notes.flatMap((to) => {
    if (to.kind !== 'received') return []
    const from = sent.get(keyOf(to))
    return from === undefined ? [] : { from, to }
  })
}

/** The distance between two notes of a process, and between the ends of an arrow, in pixels at zoom 1. */
const NOTE_GAP = 17
const ARROW_GAP = 22
/** At any zoom, the notes of a process are this far apart, and each note is a step to the right of the one before. */
const LEAST_GAP = 13
const LEAST_STEP = 2

/** Time is elastic: half a millisecond takes 9 pixels, and a second about 100. */
const widthOf = (ms: number): number => 9 * Math.log2(1 + 2 * Math.max(0, ms))

/**
 * Gives each note its distance from the left. Every arrow points to the right, whatever the clocks say, unless
 * `byClocks` is set: then the notes are placed by the clocks of their machines alone.
 * @param notes each process's notes must be in the order in which they happened
 * @param zoom stretches or squeezes the score; at 0 the notes are as close as they can be
 * @returns the places, from left to right
 */
export function layOut(notes: readonly Note[], byClocks = false, zoom = 1): Map<Note, number> {
  const senders = new Map<Note, Note>(arrowsOf(notes).map(({ from, to }) => [to, from]))
  const timeOf = byClocks ? ownTime : (note: Note) => note.at
  const ordered = byClocks ? notes.toSorted((a, b) => ownTime(a) - ownTime(b)) : byCauses(notes, senders)
  const places = new Map<Note, number>()
  const lastOf = new Map<string, number>()
  const noteGap = Math.max(LEAST_GAP, NOTE_GAP * zoom)
  const arrowGap = Math.max(LEAST_GAP, ARROW_GAP * zoom)
  let right = -LEAST_STEP
  let time = ordered[0] === undefined ? 0 : timeOf(ordered[0])
  for (const note of ordered) {
    const sender = senders.get(note)
    right = Math.max(
      right + Math.max(LEAST_STEP, widthOf(timeOf(note) - time) * zoom),
      (lastOf.get(note.process) ?? -noteGap) + noteGap,
      ((sender && places.get(sender)) ?? -arrowGap) + arrowGap,
    )
    time = Math.max(time, timeOf(note))
    places.set(note, right)
    lastOf.set(note.process, right)
  }
  return places
}

/** Sorts by time, except that no message is received before it is sent. Clocks of different machines may disagree. */
function byCauses(notes: readonly Note[], senders: ReadonlyMap<Note, Note>): Note[] {
  const processes = [...new Set(notes.map(({ process }) => process))]
  const stacks = processes.map((name) => notes.filter(({ process }) => process === name).reverse())
  const done = new Set<Note>()
  const isReady = (note: Note): boolean => !senders.has(note) || done.has(senders.get(note)!)
  for (;;) {
    const waiting = stacks.filter((stack) => stack.length > 0).sort((a, b) => a.at(-1)!.at - b.at(-1)!.at)
    // Only a malformed trace has no note that is ready.
    const next = waiting.find((stack) => isReady(stack.at(-1)!)) ?? waiting[0]
    if (next === undefined) return [...done]
    done.add(next.pop()!)
  }
}
