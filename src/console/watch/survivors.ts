/** Tells a server that is cut off from a healthy one that has lost the others. Neither of them hears a quorum. */
import type { LiveServer, LiveState } from '../../protocol/console/live.ts'
import type { Roster } from './roster.ts'

const WORKING: LiveState[] = ['installed', 'frozen', 'full']
const SURVIVING: LiveState[] = ['alone', 'minority']

/**
 * A server is a survivor if the roster has it as alive, and no majority works without it.
 * @param before the previous result: a survivor stays one while the others come back
 */
export function nameSurvivors(
  servers: readonly LiveServer[],
  roster: Roster,
  before: readonly LiveServer[],
): LiveServer[] {
  const hasMajority = servers.filter(({ state }) => WORKING.includes(state)).length >= (roster.view?.quorum ?? 1)
  const survivors = servers.filter(
    ({ rank, state }) =>
      (state === 'cut-off' || SURVIVING.includes(state)) &&
      roster.servers.some((listed) => listed.rank === rank && listed.alive) &&
      (!hasMajority || before.some((old) => old.rank === rank && SURVIVING.includes(old.state))),
  )
  const state = survivors.length === 1 ? 'alone' : 'minority'
  return servers.map((server) => (survivors.includes(server) ? { ...server, state } : server))
}
