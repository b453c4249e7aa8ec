/** K5: a fold of all lines that were ever written, which has never been through a snapshot. */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import { EMPTY_CHECKPOINT } from '../../src/core/restart/recovery.ts'
import { applyCopiedLine, type Ordering } from '../../src/core/writes/ordering.ts'
import { createWindow, NO_OUTCOME, type Window } from '../../src/core/writes/window.ts'
import { encodeDigest, readDigest } from '../../src/protocol/hash.ts'
import type { Application } from '../../src/protocol/service.ts'
import { showState } from '../checks/whole.ts'

export type Summary = Record<'state' | 'id window' | 'digest', string>

export function createFold(app: Application, windowPositions: number): Ordering {
  const empty = { position: 0, clock: 0, origins: new Map(), pastOrigins: new Map() }
  const digest = readDigest(EMPTY_CHECKPOINT.digest)
  return { app, state: app.create(), window: createWindow(windowPositions), digest, ...empty }
}

export function foldLine(fold: Ordering, line: ParsedLine, blob: Buffer): void {
  const { n, clock, origin, seq, fingerprint = 0, id, time, log, skipped, body } = line
  applyCopiedLine(fold, {
    n,
    clock,
    origin,
    seq,
    fingerprint,
    id,
    time,
    log,
    skipped,
    body,
    blob,
    start: 0,
    end: blob.length,
  })
}

export function summarise({ state, window, digest }: Pick<Ordering, 'state' | 'window' | 'digest'>): Summary {
  return { state: showState(state), 'id window': hashOf(window), digest: encodeDigest(digest) }
}

function hashOf({ capacity, hi, lo, outcome }: Window): string {
  let hash = 0
  for (let slot = 0; slot < capacity; slot++)
    if (outcome[slot] !== NO_OUTCOME)
      hash = (Math.imul(hash, 31) + (hi[slot]! ^ lo[slot]!) + slot * 256 + outcome[slot]!) | 0
  return String(hash)
}

/** @returns the first part that differs, with some text around the place; null if none does */
export function difference(found: Summary, expected: Summary): string | null {
  const part = (Object.keys(found) as (keyof Summary)[]).find((one) => found[one] !== expected[one])
  if (part === undefined) return null
  let at = 0
  while (found[part][at] === expected[part][at]) at++
  const around = (text: string): string => text.slice(Math.max(0, at - 60), at + 60)
  return `${part}: ${around(found[part])} instead of ${around(expected[part])}`
}
