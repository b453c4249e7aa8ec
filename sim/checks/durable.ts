/** Checks that a server acts only on what is on its disk. An error would show only if the power failed just then. */
import type { Replica } from '../../src/core/replica.ts'
import type { Effect } from '../../src/core/types.ts'

const INSTALLED = Buffer.from('{"installed"')

const isInstalledRecord = (piece: Uint8Array): boolean =>
  INSTALLED.compare(piece, 0, Math.min(piece.length, INSTALLED.length)) === 0

/** @returns what is wrong after a step with these effects, or null */
export function notDurable({ origins, active, journal }: Replica, effects: readonly Effect[]): string | null {
  for (const { origin, orderedSeq: ordered, committedSeq: committed } of origins.values())
    if (ordered > committed) return `has ordered ${ordered} of ${origin}, but only ${committed} are on its disk`
  const hasInstalled = active && effects.some((effect) => effect.type === 'log' && effect.text === 'installed view')
  if (!hasInstalled) return null
  const unsynced = [
    ...journal.records,
    ...effects.flatMap((effect) => (effect.type === 'commit' ? effect.records : [])),
  ]
  return unsynced.some(isInstalledRecord) ? 'has installed a view whose record is not on its disk' : null
}
