/** Chooses the parts that a cut rewrites, within its room. */
import { isLimit, type Proposal } from '../protocol/storage.ts'
import { DEPENDENT_LOGS } from './erasing.ts'
import { ALL, type Limits, ruleFor } from './expiry.ts'
import type { Sifted, SiftedLog } from './sift.ts'

/** An expired line stays in its piece for at most this long, unless half of the piece goes sooner. */
const DAY_MS = 86_400_000

export type Terms = Limits & Pick<Proposal, 'room' | 'piece'>

/** How many bytes a part may write. With fewer than stay, only its end is rewritten. With `link`, it moves as it is. */
export type Share = number | 'link'

export type Plan = {
  shares: Map<Sifted, Share>
  /** What is left of the room. */
  room: number
  /** Whether all that is due has its room. */
  isWhole: boolean
}

export const keptBytes = ({ part }: Sifted): number => part.bytes - part.dead

/** Whether a rule applies to some lines of a part. */
const isRuled = (terms: Terms, log: string, { part }: Sifted): boolean =>
  [ALL, ...part.owners.map(([name]) => name)].some(
    (owner) =>
      isLimit(ruleFor(terms, log, owner)) ||
      (DEPENDENT_LOGS.includes(log) && owner !== ALL && isLimit(ruleFor(terms, 'publications', owner))),
  )

function isDue({ eager, now }: Terms, { part, erased }: Sifted): boolean {
  if (erased > 0) return true
  return part.dead > 0 && (eager || 2 * part.dead >= part.bytes || now - part.deadAt >= DAY_MS)
}

export function planRewrites(terms: Terms, files: readonly SiftedLog[]): Plan {
  const plan: Plan = { shares: new Map(), room: terms.room, isWhole: true }
  const due: Sifted[] = []
  const first: Sifted[] = []
  for (const { log, parts } of files)
    for (const sifted of parts) {
      const { bytes } = sifted.part
      if (sifted.erased > 0 && DEPENDENT_LOGS.includes(log)) first.push(sifted)
      else if (isDue(terms, sifted)) due.push(sifted)
      else if (sifted.name === null && bytes >= terms.piece && isRuled(terms, log, sifted)) {
        // Without plenty of room, a long file becomes one piece. It is split when lines leave it.
        const isSplit = bytes > 2 * terms.piece && 2 * bytes <= terms.room
        if (isSplit) due.push(sifted)
        else plan.shares.set(sifted, 'link')
      }
    }
  const grant = (sifted: Sifted): void => {
    const share = Math.min(keptBytes(sifted), plan.room)
    if (share < keptBytes(sifted)) plan.isWhole = false
    if (share > 0 || keptBytes(sifted) === 0) plan.shares.set(sifted, share)
    plan.room -= share
  }
  for (const sifted of first) grant(sifted)
  // The lines that they depend on must be found again by the next cut.
  const isBlocked = (sifted: Sifted): boolean => sifted.erased > 0 && areLeft
  const areLeft = !plan.isWhole
  const worth = (sifted: Sifted): number => Number(sifted.erased > 0) + sifted.part.dead / sifted.part.bytes
  for (const sifted of due.sort((a, b) => worth(b) - worth(a))) if (!isBlocked(sifted)) grant(sifted)
  return plan
}
