/** H2: finds a large value whose line is kept although a piece is in no file. */

import { isInGap } from '../../protocol/losses.ts'
import { CATALOG } from '../../services/logs.ts'
import type { Manifest } from '../../store/compaction/manifest.ts'
import { type Line, parseEvent } from './logs/lines.ts'

/** @returns a function that takes all lines in their order, and describes what one of them lacks, or returns null */
export function createPieceCheck(manifest: Manifest | null): (line: Pick<Line, 'n' | 'log' | 'text'>) => string | null {
  const seen = new Set<number>()
  const kept = new Set(manifest?.uploads?.map(([upload]) => upload))
  const isGivenUp = (piece: number): boolean => isInGap(manifest?.lostPieces ?? [], CATALOG.pieces.log, piece)
  return ({ n, log, text }) => {
    if (log === CATALOG.pieces.log) seen.add(n)
    const { largeValues } = CATALOG.of(log)
    if (largeValues === undefined || !text.includes('"large":{')) return null
    for (const { began, pieces } of largeValues(parseEvent(text) ?? {}) ?? []) {
      // An expired line may stay in its segment for longer than its pieces.
      if (!Array.isArray(pieces) || (n <= (manifest?.position ?? 0) && !kept.has(began))) continue
      const piece = pieces.find((position) => !seen.has(position) && !isGivenUp(position))
      if (piece !== undefined) return `no file has piece ${piece} of the large value at position ${n} of ${log}`
    }
    return null
  }
}
