/** Reads the state of the cluster: ref reports which servers there are, and each server reports its own state. */
// The current interface of zod has a hundred files. Loading them would be a third of this command's time.
import { z } from 'zod/v3'
import type { Config } from '../../../platform/config/config.ts'
import type { Credentials } from '../../../platform/keys/pair.ts'
import { AskError, ask } from '../../cluster/ask.ts'
import { requireProcess } from '../../cluster/down.ts'
import { Failure } from '../../cluster/failure.ts'
import { findClusterKey } from '../../cluster/keys.ts'

// The objects are loose, so that --json also prints fields that are not listed here.
const loose = <Shape extends z.ZodRawShape>(shape: Shape) => z.object(shape).passthrough()
const viewNumber = z.union([z.number(), loose({ number: z.number() }).transform(({ number }) => number)])
const LISTED = loose({
  name: z.string(),
  rank: z.number(),
  endpoint: loose({ peer: z.string() }).nullish(),
})
const REF = loose({
  view: loose({ number: z.number(), quorum: z.number(), members: z.array(loose({ rank: z.number() })) }).nullish(),
  /** `log` if the servers follow a log. Then there are no views. */
  engine: z.string().optional(),
  total: z.number(),
  /** The ranks of all servers that count for the quorum, whether they are running or not. */
  ranks: z.array(z.number()).default([]),
  servers: z.array(LISTED.extend({ alive: z.boolean(), member: z.boolean() })),
})
const SERVER = loose({
  origin: z.string().nullish(),
  view: viewNumber.nullish(),
  state: z.string(),
  position: z.number(),
  digest: z.string().nullish(),
  clock: z.number(),
  unordered: z.number(),
})

export type RefStatus = z.infer<typeof REF>
type Listed = RefStatus['servers'][number]
type ServerStatus = z.infer<typeof SERVER>
/** A server as ref describes it, and its own status; null if it does not answer. */
export type Row = Listed & { status: ServerStatus | null }

/** Asks ref. @returns its answer, and the key that it took @throws {Failure} if ref does not answer */
export async function readRef(config: Config): Promise<{ ref: RefStatus; credentials: Credentials }> {
  const { refUrl } = config
  if (config.keyFile !== null)
    throw new Failure("this needs the cluster's own key — run it on the cluster's machine, without KEY_FILE")
  await requireProcess('ref', config)
  const { credentials } = await findClusterKey(config)
  return { ref: parse(REF, refUrl, await ask({ url: refUrl, credentials }, 'status')), credentials }
}

/** Asks ref, then all servers. @throws {Failure} if ref does not answer */
export async function readStatus(config: Config): Promise<{ ref: RefStatus; rows: Row[] }> {
  const { ref, credentials } = await readRef(config)
  const rows = await Promise.all(
    withAbsent(ref).map(async (listed) => ({ ...listed, status: await askServer(listed, credentials) })),
  )
  return { ref, rows: rows.sort((a, b) => a.rank - b.rank) }
}

/** Adds the servers that count for the quorum but are not running. */
function withAbsent({ servers, ranks }: RefStatus): Listed[] {
  const absent = ranks.filter((rank) => !servers.some((server) => server.rank === rank))
  return [...servers, ...absent.map((rank) => ({ name: `server-${rank}`, rank, alive: false, member: false }))]
}

async function askServer({ alive, endpoint }: Listed, credentials: Credentials): Promise<ServerStatus | null> {
  if (!alive || endpoint === null || endpoint === undefined) return null
  try {
    return parse(SERVER, endpoint.peer, await ask({ url: endpoint.peer, credentials }, 'status'))
  } catch (error) {
    if (error instanceof AskError) return null
    throw error
  }
}

function parse<T>(schema: z.ZodType<T, z.ZodTypeDef, unknown>, url: string, data: unknown): T {
  const result = schema.safeParse(data)
  if (result.success) return result.data
  const issue = result.error.issues[0]!
  throw new AskError(`${url} sent a reply that is not a status (${issue.path.join('.')}: ${issue.message})`)
}

/** One of the states that `status --help` explains. */
export const stateOf = ({ status, alive }: Row): string => status?.state ?? (alive ? 'unreachable' : 'down')

/** The highest position of any server. */
export const furthest = (rows: readonly Row[]): number =>
  Math.max(0, ...rows.map(({ status }) => status?.position ?? 0))

/**
 * Whether too few servers are running for a write. The last view does not show this: without a majority, ref cannot
 * issue a new one.
 */
export const lacksMajority = ({ view, servers }: RefStatus): boolean =>
  servers.filter(({ alive }) => alive).length < (view?.quorum ?? 0)
