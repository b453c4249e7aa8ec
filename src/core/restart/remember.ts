/**
 * Rebuilds the id window after a restart, from the stored lines. Lines with an ordinary id are not parsed, because
 * hashing their bytes is much faster. The file `skipped.jsonl` has the events that had no effect, each with its reason.
 */

import { plainUpTo, viewOf } from '../../protocol/bytes.ts'
import { type Hash, hashAscii } from '../../protocol/hash.ts'
import { NEWLINE, parseLine, SKIPPED, textOf } from '../records/lines.ts'
import { lastHead, POSITION, readUpToId } from '../records/plain.ts'
import { findHash, outcomeOfLine, remember, rememberId, SUCCESS, type Window } from '../writes/window.ts'
import { numberAt } from './fold.ts'

const QUOTE = 0x22
const COMMA = 0x2c

/** Puts the ids of public lines into a window, if their positions are among the last ones up to `position`. */
export function rememberLines(window: Window, log: string, bytes: Uint8Array, position: number): void {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const view = viewOf(bytes)
  const oldest = position - window.capacity
  const id: Hash = { hi: 0, lo: 0 }
  for (let start = 0, end = 0; start < buffer.length; start = end) {
    end = buffer.indexOf(NEWLINE, start) + 1
    if (end === 0) return
    const n = positionOf(buffer, start)
    if (!(n > oldest) || n > position) continue
    if (log !== SKIPPED && hashPlainId(view, start, end, id)) {
      remember(window, findHash(window, id.hi, id.lo, lastHead.fingerprint), n, SUCCESS)
      continue
    }
    const line = parseLine(textOf(bytes, start, end), log)
    if (line === null) throw new Error(`${log}.jsonl has an unreadable line at position ${n}`)
    rememberId(window, line.id, n, outcomeOfLine(line), line.fingerprint)
  }
}

/** NaN if the line does not begin with a position. */
const positionOf = (buffer: Buffer, start: number): number => numberAt(buffer, start + POSITION.length) || Number.NaN

/**
 * Hashes the id of a line without making a string, and leaves its fingerprint in `lastHead`.
 * @returns false if the id is not ASCII, or has an escape
 */
function hashPlainId(view: DataView, start: number, end: number, out: Hash): boolean {
  for (let at = start; at < end; at++) {
    const from = view.getUint8(at) === COMMA ? readUpToId(view, at) : -1
    if (from < 0) continue
    const to = plainUpTo(view, from, end)
    if (view.getUint8(to) !== QUOTE) return false
    hashAscii(view, from, to, out)
    return true
  }
  return false
}
