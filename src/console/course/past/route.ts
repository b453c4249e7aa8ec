/** `GET /past?position=N`: the cluster as it stood at a position. The files come from a server's peer port. */
import type { FastifyInstance } from 'fastify'
import { z } from 'zod'
import { SKIPPED } from '../../../core/records/lines.ts'
import { HttpError } from '../../../http/gateway/http-error.ts'
import { readQuery } from '../../../http/gateway/query.ts'
import { AskError, askServerStatus } from '../../../platform/net/ask.ts'
import type { Past } from '../../../protocol/console/past.ts'
import type { Application } from '../../../protocol/service.ts'
import { isStarting } from '../../../protocol/status.ts'
import type { State } from '../../../services/index.ts'
import type { KeptRoster } from '../../watch/roster.ts'
import { at } from '../../watch/servers.ts'
import { createStateAt, type StateAt } from './fold.ts'
import { lastLines } from './lines.ts'
import { linesOf } from './source.ts'

/** Requests are answered one at a time. This many may wait. */
const MAX_WAITING = 16
/** The folded state is dropped when nobody has asked for this long. */
const KEEP_MS = 300_000
const STATUS_MS = 1500

const QUERY = z.strictObject({
  position: z
    .string()
    .regex(/^\d{1,15}$/, 'must be a whole number, 0 or more')
    .transform(Number)
    .optional(),
})

type Source = { server: string; peer: string; last: number; cluster: unknown }

export function addPastRoute(http: FastifyInstance, app: Application<State>, roster: KeptRoster): void {
  let kept: { cluster: unknown; erased: number; stateAt: StateAt } | null = null
  const forget = setTimeout(() => {
    kept = null
  }, KEEP_MS).unref()

  const readFrom = async ({ server, peer, last, cluster }: Source, position: number): Promise<Past> => {
    const readLines = linesOf(peer)
    const { lines, isComplete, erased } = await lastLines(readLines, [...app.logs, SKIPPED], position)
    // While its disk is full, a server has ordered events that are not in its files.
    if (!isComplete) throw new AskError('unavailable', `${server} lacks line ${position}`)
    if (kept === null || kept.cluster !== cluster || kept.erased !== erased)
      kept = { cluster, erased, stateAt: createStateAt(app) }
    forget.refresh()
    return { position, last, server, lines, ...(await kept.stateAt(readLines, position)) }
  }

  const read = async (wanted: number | undefined): Promise<Past> => {
    const sources = await findSources(roster)
    const last = sources[0]?.last
    if (last !== undefined && wanted !== undefined && wanted > last)
      throw new HttpError(404, `there is no position ${wanted} yet; the newest is ${last}`)
    let why = 'no server answers'
    for (const source of sources) {
      try {
        return await readFrom(source, wanted ?? source.last)
      } catch (error) {
        if (!(error instanceof AskError)) throw error
        why = error.message
      }
    }
    throw new HttpError(503, `the files cannot be read now: ${why}`)
  }

  let waiting = 0
  let turn: Promise<unknown> = Promise.resolve()
  http.get('/past', async (request) => {
    const { position } = readQuery(QUERY, request.query)
    if (waiting >= MAX_WAITING) throw new HttpError(503, `${MAX_WAITING} requests for the past are waiting; try again`)
    waiting++
    const answer = turn.then(() => read(position))
    turn = answer.catch(() => {}).finally(() => waiting--)
    return answer
  })
}

/** The servers that answer, the furthest first. */
async function findSources(roster: KeptRoster): Promise<Source[]> {
  const { servers } = await roster.refresh()
  const asked = servers.map(async ({ rank, alive, peer }): Promise<Source[]> => {
    if (!alive || peer === null) return []
    const status = await askServerStatus(at(peer, STATUS_MS))
    if (status === null || isStarting(status.state)) return []
    return [{ server: `server-${rank}`, peer, last: status.position, cluster: status.cluster }]
  })
  return (await Promise.all(asked)).flat().sort((a, b) => b.last - a.last)
}
