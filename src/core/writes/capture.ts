/**
 * A shortcut for compactions. A compaction begins with an event, and every server then builds a snapshot of the state
 * at exactly that position. Usually the build computes this state by replaying the stored events. If the live state is
 * small, it is copied here instead, at the moment when that event is ordered. Both ways give the same bytes (invariant
 * K16 in src/store/compaction/INVARIANTS.md).
 */
import { encodeDigest } from '../../protocol/hash.ts'
import type { Capture } from '../../protocol/snapshot.ts'
import { orderedSeqs, type Replica } from '../state.ts'
import type { CapturedState } from '../types.ts'
import { encodeWindow } from './window.ts'

/** These limit the time for which a copy blocks the event loop, and its memory. The request ids add at most 13 MB. */
export const CAPTURE_LIMITS = { entries: 30_000, bytes: 4 << 20 }

const SEGMENT_PATH = /\/.*\.jsonl$/

export type Capturing = Pick<Replica, 'app' | 'state' | 'window' | 'digest' | 'position' | 'origins' | 'pastOrigins'>

/**
 * Copies the state and the window of recent request ids.
 * @param clock that of the event that was ordered last
 * @returns null if the build must replay the events, or no compaction begins at this position
 */
export function captureAtCompaction(replica: Capturing, clock: number): CapturedState | null {
  const { compactable, stateCodec, pluginLogs = [] } = replica.app
  if (compactable === undefined) return null
  const { pending, open, lingering, misses } = compactable.storage(replica.state)
  // K30: a replay reads the live files and the state file. If one of them is damaged, only the live state is whole.
  if (pending?.n === replica.position && pending.lost?.some(({ path }) => !SEGMENT_PATH.test(path))) {
    const state = joinUpTo(stateCodec.capture(replica.state), Number.POSITIVE_INFINITY)!
    return { ...capturedWith(replica, clock, state), replacesFold: true }
  }
  // The replay leaves out the events of plug-ins, but such events may have changed the live state.
  if (pluginLogs.length > 0) return null
  // `pending.n` is the position at which the compaction begins. The events are replayed from the files if data is being
  // erased (`open`, `lingering`), or if the servers did not agree on the previous attempt (`misses`).
  if (pending?.n !== replica.position || open.length + lingering.length + misses > 0) return null
  if (compactable.entries(replica.state) > CAPTURE_LIMITS.entries) return null
  const state = joinUpTo(stateCodec.capture(replica.state), CAPTURE_LIMITS.bytes)
  return state === null ? null : capturedWith(replica, clock, state)
}

function capturedWith(replica: Capturing, clock: number, state: Uint8Array): CapturedState {
  const checkpoint = {
    position: replica.position,
    ordered: orderedSeqs(replica),
    digest: encodeDigest(replica.digest),
    clock,
  }
  return { checkpoint, window: Buffer.concat(encodeWindow(replica.window)), state }
}

function joinUpTo({ pieces, release }: Capture, maxBytes: number): Uint8Array | null {
  const collected: Uint8Array[] = []
  let bytes = 0
  for (const piece of pieces) {
    bytes += piece.length
    if (bytes > maxBytes) break
    collected.push(piece)
  }
  release()
  return bytes > maxBytes ? null : Buffer.concat(collected)
}
