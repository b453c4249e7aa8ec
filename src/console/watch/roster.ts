/** Finds out which servers there are: from ref, and from the servers themselves while ref is away. */
import { askRefStatus } from '../../platform/net/ask.ts'
import { askRoster, askWhereabouts } from '../../platform/net/roster.ts'
import { everyServer, type RefStatus } from '../../protocol/status.ts'
import { mayAnswer, type Processes } from './processes.ts'
import { at } from './servers.ts'

const ROSTER_MS = 1500

export type Roster = {
  view: { number: number; quorum: number } | null
  /** Sorted by rank. `alive`: it is known to run. `peer` is its peer port; null if that is not known. */
  servers: { rank: number; alive: boolean; peer: string | null }[]
}

function rosterOf(status: RefStatus): Roster {
  const { view } = status
  const servers = everyServer(status).map(({ rank, alive, endpoint }) => ({
    rank,
    alive,
    peer: endpoint?.peer ?? null,
  }))
  return { view: view && { number: view.number, quorum: view.quorum }, servers }
}

/** All servers that run or count for the quorum; null if ref does not answer with a status. */
export const rosterFromRef = (refUrl: string, limitMs = ROSTER_MS): Promise<Roster | null> =>
  askRefStatus({ ...at(refUrl, limitMs), port: 'ref' }).then(rosterOf, () => null)

/** The same from the servers whose health ports answer; null if none of them knows it. */
export async function rosterFromServers(processes: Processes, limitMs = ROSTER_MS): Promise<Roster | null> {
  const all = (await processes.list()).filter(({ role }) => role === 'server')
  const urls = all.filter(({ state }) => mayAnswer(state)).map(({ url }) => url)
  const found = await askWhereabouts(urls, limitMs, processes.token)
  const status = await askRoster(found, (url) => at(url, limitMs))
  if (status === null) return null
  // What the servers know of each other may be older than what the console has seen.
  const isGone = (rank: number): boolean =>
    !found.some((one) => one.rank === rank) &&
    all.some(({ name, state }) => name === `server-${rank}` && !mayAnswer(state))
  const { view, servers } = rosterOf(status)
  return { view, servers: servers.map((server) => ({ ...server, alive: server.alive && !isGone(server.rank) })) }
}

export type KeptRoster = {
  /** It stays in use while nobody answers. */
  last: Roster
  /** Whether ref has failed to answer the last question. */
  isRefAway: boolean
  /** @param mayRefAnswer false if the caller knows that ref is down, so that nobody waits for it */
  refresh(mayRefAnswer?: boolean): Promise<Roster>
}

export function keepRoster(refUrl: string, processes: Processes): KeptRoster {
  let isRetrying = false
  const retry = async (): Promise<void> => {
    isRetrying = true
    if ((await rosterFromRef(refUrl)) !== null) kept.isRefAway = false
    isRetrying = false
  }
  const kept: KeptRoster = {
    last: { view: null, servers: [] },
    isRefAway: false,
    async refresh(mayRefAnswer = true) {
      // A ref that was away is asked in the background.
      if (kept.isRefAway && mayRefAnswer && !isRetrying) void retry()
      const fromRef = mayRefAnswer && !kept.isRefAway ? await rosterFromRef(refUrl) : null
      kept.isRefAway = fromRef === null
      kept.last = fromRef ?? (await rosterFromServers(processes)) ?? kept.last
      return kept.last
    },
  }
  return kept
}
