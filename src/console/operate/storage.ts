/**
 * `GET /storage`: what the cluster keeps, and what it is removing. It only reads, and no report names the subject of an
 * erasure. Like `/past`, it has the names of channels, so the monitoring token does not open it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { FastifyInstance } from 'fastify'
import { HttpError } from '../../http/gateway/http-error.ts'
import { shared } from '../../platform/base/shared.ts'
import { askStorage } from '../../platform/net/ask-storage.ts'
import type { StorageOverview, Stored } from '../../protocol/console/storage.ts'
import type { StorageReport } from '../../protocol/storage-tools.ts'
import type { KeptRoster } from '../watch/roster.ts'
import { at } from '../watch/servers.ts'

const BRIEF_MS = 1500
/** How long an answer waits for a server that is reading its files. */
const SURVEY_MS = 1500

type Source = { peer: string; brief: StorageReport }

export function addStorageRoute(http: FastifyInstance, roster: KeptRoster): void {
  /** Reading the files takes work, so one server is asked for as long as it keeps up with `reached`. */
  let chosen = ''
  let reached = 0
  const askChosen = shared(() => askStorage(at(chosen), 'storage', {}).catch(() => null))

  const choose = (sources: readonly Source[]): Source | undefined => {
    const [furthest] = sources.toSorted((a, b) => b.brief.position - a.brief.position)
    const source = sources.find(({ peer, brief }) => peer === chosen && brief.position >= reached) ?? furthest
    chosen = source?.peer ?? ''
    reached = furthest?.brief.position ?? 0
    return source
  }

  const read = async (): Promise<StorageOverview> => {
    const { servers } = await roster.refresh()
    const answers = await Promise.all(
      servers.map(({ alive, peer }) => (alive && peer !== null ? askBrief(peer) : null)),
    )
    const source = choose(answers.filter((answer) => answer !== null))
    if (source === undefined) throw new HttpError(503, 'no server says what it stores; try again')
    const report = await Promise.race([askChosen(), sleep(SURVEY_MS, null, { ref: false })])
    return {
      report: report ?? source.brief,
      servers: servers.map(({ rank }, index) => ({ rank, stored: storedOf(answers[index]?.brief) })),
    }
  }
  http.get('/storage', shared(read))
}

const askBrief = (peer: string): Promise<Source | null> =>
  askStorage(at(peer, BRIEF_MS), 'storage', { brief: true }).then(
    (brief) => ({ peer, brief }),
    () => null,
  )

function storedOf(report: StorageReport | undefined): Stored | null {
  if (report === undefined) return null
  const { base, files, freeBytes, diskFull } = report
  return { base, bytes: files.reduce((sum, { bytes }) => sum + bytes, 0), freeBytes, diskFull }
}
