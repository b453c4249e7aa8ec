/**
 * The gate: data below `SERVED_LEVEL` is raised first, and then served. Until then a server makes no event but the
 * rises, and refuses every request that needs the state, also those of its own background tasks. So only a replay ever
 * meets an older level. The rise needs all ranks, and earlier releases have no gate, so they must all stop once.
 */
import { SERVED_LEVEL } from './levels.ts'

/** The newest level that a server's release knows. */
type Release = { knows: number }

/** The simulator runs this code as an earlier release too, which then has no gate. */
export const hasGate = ({ knows }: Release): boolean => knows > SERVED_LEVEL

export const isGated = (release: Release, level: number): boolean => level < SERVED_LEVEL && hasGate(release)

/** Why clients are refused, and what ends that. @param away the ranks whose servers do not run */
export function describeGate(level: number, away: readonly number[]): string {
  const what = `the data has level ${level} of the rules, and is served once it has risen to level ${SERVED_LEVEL}`
  if (away.length === 0) return `${what}, which takes a moment if ref and all servers run this release`
  const remedy = (rank: number): string =>
    `start server ${rank} with this release, or if it is gone for good, run compasso forget ${rank}`
  return `${what}, which needs all servers: ${away.map(remedy).join('; ')}`
}

/**
 * Why a server must stop instead of working with another one, or null.
 * @param level the highest level that either of them, or another member of their view, requires
 */
export function whyNotBeside(own: Release, other: Release & { rank: number }, level: number): string | null {
  if (!isGated(own, level) || hasGate(other)) return null
  const what = `server-${other.rank} runs an earlier release at level ${level} of the rules, which this one cannot join`
  const together = 'stop all servers, or all nodes, and then start them all with this release; no data has changed'
  if (other.knows < SERVED_LEVEL) return `${what}: ${together}`
  const inTurn = `restart each server with 0.5.0 and without that setting, until status shows level ${SERVED_LEVEL}`
  return `${what}. To upgrade one server at a time, remove HOLD_RULES first: ${inTurn}. Or ${together}`
}
