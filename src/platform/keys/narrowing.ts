/** Compares and intersects rights. `undefined` stands for all rights. */
import { KEY_LIMITS, NO_RIGHTS, RIGHTS, type Rights } from '../../protocol/rights.ts'

/** Whether one of the patterns matches every name that `narrower` matches. */
export const covers = (patterns: readonly string[], narrower: string): boolean =>
  patterns.some((one) => (one.endsWith('*') ? narrower.startsWith(one.slice(0, -1)) : narrower === one))

/** Whether `wider` allows all that `rights` does. */
export const isWithin = (rights: Rights | undefined, wider: Rights | undefined): boolean =>
  wider === undefined ||
  (rights !== undefined && RIGHTS.every((right) => rights[right].every((one) => covers(wider[right], one))))

/** The fewest patterns for the names that both lists match, sorted. */
export function commonPatterns(one: readonly string[], other: readonly string[]): string[] {
  const common = [...new Set([...one, ...other])].filter((pattern) => covers(one, pattern) && covers(other, pattern))
  return common.filter((pattern) => !common.some((wider) => wider !== pattern && covers([wider], pattern))).sort()
}

/** What both allow. Patterns beyond the limit for a key are left out. */
export function commonRights(one: Rights | undefined, other: Rights | undefined): Rights | undefined {
  if (one === undefined || other === undefined) return one ?? other
  const common = { ...NO_RIGHTS }
  let room: number = KEY_LIMITS.patterns
  for (const right of RIGHTS) {
    common[right] = commonPatterns(one[right], other[right]).slice(0, room)
    room -= common[right].length
  }
  return common
}
