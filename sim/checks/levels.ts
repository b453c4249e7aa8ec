/** Checks U1 to U3 and U7 of src/protocol/levels.ts. */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Replica } from '../../src/core/replica.ts'
import { firstLevelOf, levelOf, NEWEST_LEVEL, type Offer, RULES_LOG } from '../../src/protocol/levels.ts'
import { OLDEST_LEVEL, SERVED_LEVEL } from '../../src/upgrade/levels.ts'

export type Levels = {
  /** The highest level that any server has applied. */
  level(): number
  /** The highest level that any server has pledged. */
  pledged(): number
  /** The newest level of the oldest release that has run. */
  oldestRelease(): number
  /** @returns what is wrong, or null */
  stepped(r: Replica): string | null
  /** @returns what is wrong with the whole order, or null */
  finish(cluster: string, lines: ReadonlyMap<number, ParsedLine>): string | null
}

const isEarlier = ({ knows }: Offer): boolean => knows <= SERVED_LEVEL

export function createLevels(): Levels {
  const offers = new Map<string, Offer>()
  const earlierOrigins = new Set<string | null>()
  let [level, pledged, oldestRelease] = [OLDEST_LEVEL, OLDEST_LEVEL, NEWEST_LEVEL]
  const agrees = (instance = ''): boolean => {
    const offer = offers.get(instance)
    if (offer === undefined || offer.knows < pledged) return false
    return !offer.holds || (pledged <= SERVED_LEVEL && !isEarlier(offer))
  }
  return {
    level: () => level,
    pledged: () => pledged,
    oldestRelease: () => oldestRelease,
    stepped(r) {
      const { instance, app, known, installed, cluster, state } = r
      offers.set(instance, app.rules)
      if (isEarlier(app.rules)) earlierOrigins.add(r.origin)
      level = Math.max(level, levelOf(state))
      oldestRelease = Math.min(oldestRelease, app.rules.knows)
      if (levelOf(state) > app.rules.knows) return `has applied level ${levelOf(state)}, which it does not know (U1)`
      if (levelOf(state) > r.requiredLevel) return `is at level ${levelOf(state)}, which it has not pledged (U2)`
      const members = r.active ? installed!.view.members.map((member) => offers.get(member.instance)!) : []
      if (members.some(({ knows }) => knows < r.requiredLevel))
        return `has pledged level ${r.requiredLevel}, and works with a server that does not know it (U2)`
      if (!isEarlier(app.rules) && r.requiredLevel < SERVED_LEVEL && members.some(isEarlier))
        return `works with a server that serves clients at level ${r.requiredLevel} (U7)`
      if (r.requiredLevel <= pledged) return null
      pledged = r.requiredLevel
      const instanceOf = (rank: number): string | undefined => known!.members.find((one) => one.rank === rank)?.instance
      const isAgreed = pledged === firstLevelOf(cluster) || known!.ranks?.every((rank) => agrees(instanceOf(rank)))
      return isAgreed ? null : `pledges level ${pledged}, although not all ranks have agreed (U3)`
    },
    finish(cluster, lines) {
      for (let n = 1, inForce = firstLevelOf(cluster); inForce < SERVED_LEVEL && lines.has(n); n++) {
        const { log, origin, body, id } = lines.get(n)!
        if (log === RULES_LOG) inForce = Math.max(inForce, Number(body.level ?? 0))
        else if (!earlierOrigins.has(origin)) return `U7: ${id} is ordered at position ${n}, at level ${inForce}`
      }
      return null
    },
  }
}
