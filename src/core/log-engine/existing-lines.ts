/**
 * Makes sure that a restarted server loses no lines if the external log, which orders all writes, has forgotten events
 * (invariant L5 in src/core/log-engine/README.md). The server resumes reading that log at its last checkpoint, but its
 * data files may already have later lines. These *existing lines* stay, because somebody may have read them, and
 * because they may be the only copy. Applying the log makes the same lines again, and they are compared instead of
 * written. If they differ, or never come, the server stops.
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

/** Writes the lines of one batch, or none of them if they contradict the existing lines. */
export function writeLines(follower: Follower): void {
  const writes: FollowerEffect[] = []
  for (const [log, writer] of follower.writers) {
    if (writer.used === 0) continue
    const { first, last } = writer
    const lines = takeLines(writer)
    const tail = follower.existingLines.get(log)
    const existingBytes = Math.min(tail?.length ?? 0, lines.length)
    if (tail !== undefined) {
      if (!tail.subarray(0, existingBytes).equals(lines.subarray(0, existingBytes))) return stopAt(follower, log, tail)
      if (existingBytes === tail.length) follower.existingLines.delete(log)
      else follower.existingLines.set(log, tail.subarray(existingBytes))
    }
    writes.push({ type: 'write', log, lines, first, last, existingBytes })
  }
  for (const [log, tail] of follower.existingLines)
    if (firstPosition(log, tail) <= follower.position) return stopAt(follower, log, tail)
  follower.effects.push(...writes)
}

/** Stops the server if it has reached the end of the log, and some existing lines have not come. */
export function requireAllLinesConfirmed(follower: Follower): void {
  const [first] = follower.existingLines
  if (first !== undefined) stopAt(follower, ...first)
}

function firstPosition(log: string, tail: Buffer): number {
  const [first] = linesOf(log, tail)
  return first!.line.n
}

const stopAt = (follower: Follower, log: string, tail: Buffer): void =>
  stopForgotten(follower, `it lacks lines that ${log}.jsonl has from position ${firstPosition(log, tail)} on`)
