/**
 * A line is pinned if an open job needs it, and then it stays in its file although it has expired. The summary of each
 * segment has a checksum of its pinned positions. So a compaction can tell whether they have changed without reading
 * the segment (K17).
 */
import { crc32 } from 'node:zlib'
import { firstWhere } from '../../protocol/search.ts'
import type { Holds } from '../../protocol/storage.ts'
import type { LogPart } from './manifest.ts'

const NONE = new Float64Array()

function countBelow(positions: Float64Array, n: number): number {
  return firstWhere(positions.length, (index) => positions[index]! >= n)
}

/** The pinned positions of a log from `first` to `last`. */
export function pinsIn({ pinned }: Holds, log: string, { first, last }: Pick<LogPart, 'first' | 'last'>): Float64Array {
  const positions = pinned.get(log) ?? NONE
  return positions.subarray(countBelow(positions, first), countBelow(positions, last + 1))
}

/** A chance match only keeps expired lines until the next change. */
export function sumOfPins(holds: Holds, log: string, part: LogPart): number {
  const pins = pinsIn(holds, log, part)
  return pins.length === 0 ? 0 : crc32(pins)
}

export function withoutPins({ pins: _, ...part }: LogPart): LogPart {
  return part
}
