/** Reads the requests to ref and translates them into inputs of the core. */
import type { FoundDisk } from '../core/ref/ranks.ts'
import type { RefInput } from '../core/ref/ref.ts'
import { type Data, isMap, type Request } from '../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../protocol/errors.ts'
import { checkName } from '../protocol/names.ts'
import { isCluster, isEndpoint, isInstance, isRank, type Rank, readReport } from '../protocol/replica.ts'

/** `plain` is the heartbeat of a course server (◆), which contains only its name. */
export type RefRequest = { input: RefInput } | { plain: string } | { refusal: Refusal }

const SERVICES = ['forget', 'heartbeat', 'join', 'keys', 'leave', 'list', 'rank', 'status']

/** Whether a request speaks for a server of the cluster, or changes who is a member. */
export const needsKey = ({ service, data }: Request): boolean =>
  service === 'leave' ||
  service === 'forget' ||
  [data.instance, data.disks, data.exclude].some((field) => field !== undefined)

/**
 * Reads one request.
 * @param sender the identity of the socket that sent it. A server's identity is its instance, so it cannot send
 * requests for another server.
 */
export function readRequest({ service, data, wrong }: Request, sender: string): RefRequest {
  if (wrong !== null) return { refusal: wrong }
  if (data.instance != null && data.instance !== sender)
    return bad(`instance must be the identity of the socket, ${quote(sender)}, got ${quote(data.instance)}`)
  switch (service) {
    case 'rank':
      return readRank(data)
    case 'heartbeat':
    case 'join':
      return readHeartbeat(data)
    case 'leave':
      if (!isInstance(data.instance)) return bad(`instance must be a server's instance, got ${quote(data.instance)}`)
      return { input: { type: 'leave', instance: data.instance } }
    case 'forget':
      if (!isRank(data.rank)) return bad(`rank must be a server's rank, got ${quote(data.rank)}`)
      return { input: { type: 'forget', rank: data.rank } }
    case 'list':
      return { input: { type: 'list' } }
    case 'status':
      return { input: { type: 'status' } }
    default:
      return {
        refusal: refuse('unknown_service', `unknown service ${quote(service)}; there are ${SERVICES.join(', ')}`),
      }
  }
}

function readRank(data: Data): RefRequest {
  const wrong = checkName(data.user, 'user')
  if (wrong !== null) return { refusal: wrong }
  const exclude = data.exclude ?? []
  if (!isRanks(exclude)) return bad('exclude must be a list of ranks')
  const disks = data.disks ?? null
  if (disks !== null && !(Array.isArray(disks) && disks.length <= 1000 && disks.every(isFoundDisk)))
    return bad('disks must be a list of {rank, cluster, name}')
  return { input: { type: 'rank', name: String(data.user), exclude, disks } }
}

const isRanks = (value: unknown): value is Rank[] => Array.isArray(value) && value.length <= 1000 && value.every(isRank)

const isFoundDisk = (value: unknown): value is FoundDisk =>
  isMap(value) && isRank(value.rank) && isCluster(value.cluster) && typeof value.name === 'string'

function readHeartbeat(data: Data): RefRequest {
  const wrong = checkName(data.user, 'user')
  if (wrong !== null) return { refusal: wrong }
  const name = String(data.user)
  if (data.instance == null) return { plain: name }
  const report = readReport(data)
  if (report === null) return bad('a heartbeat with an instance must have a complete report, with numbers in range')
  if (!isEndpoint(data.endpoint)) return bad('endpoint must have peer, as tcp://host:port')
  const { found } = data
  if (found !== undefined && !isRanks(found)) return bad('found must be a list of ranks')
  return { input: { type: 'heartbeat', name, endpoint: data.endpoint, report, ...(found && { found }) } }
}

const bad = (description: string): RefRequest => ({ refusal: refuse('bad_request', description) })
