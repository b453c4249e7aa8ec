/**
 * L5 after a restart. The public files may have lines after the checkpoint. They stay, because somebody may have read
 * them, and because they may be the only copy of events that the log has forgotten. The fold makes these lines again,
 * and compares them instead of writing them.
 */
import { takeLines } from '../records/lines.ts'
import { linesOf } from '../restart/tails.ts'
import { type Follower, type FollowerEffect, stopForgotten } from './state.ts'

/** The whole lines at the beginning of a file's tail. The rest is what a crash has left of a write. */
export function wholeLines(log: string, tail: Buffer): Buffer {
  let length = 0
  for (const { bytes } of linesOf(log, tail)) length += bytes.length
  return tail.subarray(0, length)
}

/** Writes the lines of one batch, or none of them if they contradict the held lines. */
export function writeLines(f: Follower): void {
  const writes: FollowerEffect[] = []
  for (const [log, writer] of f.writers) {
    if (writer.used === 0) continue
    const { first, last } = writer
    const lines = takeLines(writer)
    const tail = f.existingLines.get(log)
    const held = Math.min(tail?.length ?? 0, lines.length)
    if (tail !== undefined) {
      if (!tail.subarray(0, held).equals(lines.subarray(0, held))) return stopAt(f, log, tail)
      if (held === tail.length) f.existingLines.delete(log)
      else f.existingLines.set(log, tail.subarray(held))
    }
    writes.push({ type: 'write', log, lines, first, last, existingBytes: held })
  }
  for (const [log, tail] of f.existingLines) if (firstPosition(log, tail) <= f.position) return stopAt(f, log, tail)
  f.effects.push(...writes)
}

/** Call this at the end of the log. */
export function requireAllLinesConfirmed(f: Follower): void {
  const [first] = f.existingLines
  if (first !== undefined) stopAt(f, ...first)
}

function firstPosition(log: string, tail: Buffer): number {
  const [first] = linesOf(log, tail)
  return first!.line.n
}

const stopAt = (f: Follower, log: string, tail: Buffer): void =>
  stopForgotten(f, `it lacks lines that ${log}.jsonl has from position ${firstPosition(log, tail)} on`)
