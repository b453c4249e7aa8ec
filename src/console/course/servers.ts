/** Asks the servers how they are. */
import { askServerStatus } from '../../platform/net/ask.ts'
import { isListening } from '../../platform/net/listening.ts'
import type { Symptoms } from '../../protocol/console/lab.ts'
import { isStarting, type ServerReply } from '../../protocol/status.ts'
import type { Roster } from '../watch/roster.ts'
import { at } from '../watch/servers.ts'

/** `isWorking`: the server takes part in the newest view. */
export type LabServer = ServerReply & { url: string; isWorking: boolean }

/** Undefined if the server does not answer, or is still loading. */
export async function readStatus(url: string): Promise<ServerReply | undefined> {
  const status = await askServerStatus(at(url))
  return status === null || isStarting(status.state) ? undefined : status
}

/** Undefined unless all of these servers answer. */
export async function readServers(roster: Roster | null, ranks: readonly number[]): Promise<LabServer[] | undefined> {
  const statuses: LabServer[] = []
  for (const rank of ranks) {
    const url = roster?.servers.find((server) => server.rank === rank && server.alive)?.peer
    const status = url && (await isListening(url)) && (await readStatus(url))
    if (!status) return undefined
    const isWorking = status.state === 'installed' && status.view?.number === roster.view?.number
    statuses.push({ ...status, url, isWorking })
  }
  return statuses
}

export async function probe(url: string): Promise<Pick<Symptoms, 'process' | 'clockMs'>> {
  if (!(await isListening(url))) return { process: 'gone', clockMs: null }
  const status = await readStatus(url)
  return { process: status === undefined ? 'silent' : 'answers', clockMs: status?.time?.rawOffsetMs ?? null }
}
