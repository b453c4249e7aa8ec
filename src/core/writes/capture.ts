/**
 * Copies a small state at the event that proposes a compaction, so that the build need not fold the same lines again
 * (K16). Without a copy, the build folds.
 */
import { showDigest } from '../../protocol/hash.ts'
import type { Capture } from '../../protocol/snapshot.ts'
import { orderedSeqs, type Replica } from '../state.ts'
import type { CapturedState } from '../types.ts'
import { encodeWindow } from './window.ts'

/** These bound the time for which a copy holds up the event loop, and its memory. The id window adds at most 9 MB. */
export const CAPTURE_LIMITS = { entries: 30_000, bytes: 4 << 20 }

export type Capturing = Pick<Replica, 'app' | 'state' | 'window' | 'digest' | 'position' | 'origins' | 'pastOrigins'>

/** @param clock that of the event that was ordered last  @returns null if the build must fold, or none begins here */
export function captureAtCompaction(r: Capturing, clock: number): CapturedState | null {
  const { compactable, stateCodec, pluginLogs = [] } = r.app
  // A fold applies no event of a plug-in, but such events may have changed the live state.
  if (compactable === undefined || pluginLogs.length > 0) return null
  const { pending, open, lingering, misses } = compactable.storage(r.state)
  // An erasure trusts only the files. So does the attempt after a compaction on which the servers have not agreed.
  if (pending?.n !== r.position || open.length + lingering.length + misses > 0) return null
  if (compactable.entries(r.state) > CAPTURE_LIMITS.entries) return null
  const state = joinIfSmall(stateCodec.capture(r.state))
  if (state === null) return null
  const checkpoint = { position: r.position, ordered: orderedSeqs(r), digest: showDigest(r.digest), clock }
  return { checkpoint, window: Buffer.concat(encodeWindow(r.window)), state }
}

function joinIfSmall({ pieces, release }: Capture): Uint8Array | null {
  const taken: Uint8Array[] = []
  let bytes = 0
  for (const piece of pieces) {
    bytes += piece.length
    if (bytes > CAPTURE_LIMITS.bytes) break
    taken.push(piece)
  }
  release()
  return bytes > CAPTURE_LIMITS.bytes ? null : Buffer.concat(taken)
}
