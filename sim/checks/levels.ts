/** Checks U1 to U3 of src/protocol/levels.ts after every step. */
import type { Replica } from '../../src/core/replica.ts'
import { firstLevelOf, LEVELS, levelOf, type Offer } from '../../src/protocol/levels.ts'

export type Levels = {
  /** The highest level that any server has pledged. */
  readonly pledged: number
  /** @returns what is wrong, or null */
  stepped(r: Replica): string | null
}

export function createLevels(): Levels {
  const offers = new Map<string, Offer>()
  let pledged: number = LEVELS.first
  const agrees = (instance = '', level: number): boolean => {
    const offer = offers.get(instance)
    return offer !== undefined && offer.knows >= level && !offer.holds
  }
  return {
    get pledged() {
      return pledged
    },
    stepped(r) {
      const { instance, app, known, installed, cluster, state } = r
      offers.set(instance, app.rules)
      if (levelOf(state) > app.rules.knows) return `has applied level ${levelOf(state)}, which it does not know (U1)`
      if (levelOf(state) > r.requiredLevel) return `is at level ${levelOf(state)}, which it has not pledged (U2)`
      if (r.active && installed!.view.members.some((member) => offers.get(member.instance)!.knows < r.requiredLevel))
        return `has pledged level ${r.requiredLevel}, and works with a server that does not know it (U2)`
      if (r.requiredLevel <= pledged) return null
      pledged = r.requiredLevel
      const instanceOf = (rank: number): string | undefined => known!.members.find((one) => one.rank === rank)?.instance
      const isAgreed =
        pledged === firstLevelOf(cluster) || known!.ranks?.every((rank) => agrees(instanceOf(rank), pledged))
      return isAgreed ? null : `pledges level ${pledged}, although not all ranks have agreed (U3)`
    },
  }
}
