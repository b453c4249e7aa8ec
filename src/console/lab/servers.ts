/** Asks the servers how they are. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { z } from 'zod'
import { readClockStatus } from '../../protocol/clock-status.ts'
import type { Symptoms } from '../../protocol/console/lab.ts'
import { ask, readRoster } from '../watch/servers.ts'

const STATUS = z.object({
  state: z.string(),
  view: z.object({ number: z.number() }).nullable(),
  position: z.number(),
  unordered: z.number(),
  time: z.unknown().transform(readClockStatus),
})

type Status = z.infer<typeof STATUS>
/** `isWorking`: the server takes part in the newest view. */
export type ServerStatus = Status & { url: string; isWorking: boolean }

/** Undefined if the server does not answer, or is still loading. */
export const readStatus = (url: string): Promise<Status | undefined> =>
  ask(url, 'status')
    .then(STATUS.parse)
    .catch(() => undefined)

/** Undefined unless ref and all of these servers answer. */
export async function readServers(refUrl: string, ranks: readonly number[]): Promise<ServerStatus[] | undefined> {
  const roster = await readRoster(refUrl).catch(() => undefined)
  const statuses: ServerStatus[] = []
  for (const rank of ranks) {
    const url = roster?.servers.find((server) => server.rank === rank && server.alive)?.peer
    const status = url && (await isListening(url)) && (await readStatus(url))
    if (!status) return undefined
    statuses.push({
      ...status,
      url,
      isWorking: status.state === 'installed' && status.view?.number === roster.view?.number,
    })
  }
  return statuses
}

/** The kernel accepts connections for a paused process, but not for a dead one. */
export async function probe(url: string): Promise<Pick<Symptoms, 'process' | 'clockMs'>> {
  if (!(await isListening(url))) return { process: 'gone', clockMs: null }
  const status = await readStatus(url)
  return { process: status === undefined ? 'silent' : 'answers', clockMs: status?.time?.rawOffsetMs ?? null }
}

async function isListening(url: string): Promise<boolean> {
  const { hostname, port } = new URL(url)
  const socket = connect(Number(port), hostname)
  try {
    await once(socket, 'connect')
    return true
  } catch {
    return false
  } finally {
    socket.destroy()
  }
}
