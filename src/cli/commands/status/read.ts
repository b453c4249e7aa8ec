/** Reads the state of the cluster: ref reports which servers there are, and each server reports its own state. */
import type { Config } from '../../../platform/config/config.ts'
import type { Credentials } from '../../../platform/keys/pair.ts'
import { askRefStatus, askServerStatus } from '../../../platform/net/ask.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { everyServer, type ListedServer, type RefStatus, type ServerReply } from '../../../protocol/status.ts'
import { requireProcess } from '../../cluster/down.ts'
import { Failure } from '../../cluster/failure.ts'
import { findClusterKey } from '../../cluster/keys.ts'

/** A server as ref describes it, and its own status; null if it does not answer. */
export type Row = ListedServer & { status: ServerReply | null }

/** Asks ref. @returns its answer, and the key that it took @throws {Failure | AskError} if ref does not answer */
export async function readRef(config: Config): Promise<{ ref: RefStatus & Data; credentials: Credentials }> {
  if (config.keyFile !== null)
    throw new Failure("this needs the cluster's own key — run it on the cluster's machine, without KEY_FILE")
  await requireProcess('ref', config)
  const { credentials } = await findClusterKey(config)
  return { ref: await askRefStatus({ url: config.refUrl, port: 'ref', credentials }), credentials }
}

/** Asks ref, then all servers. @param data goes with each request to a server @throws like `readRef` */
export async function readStatus(config: Config, data?: Data): Promise<{ ref: RefStatus & Data; rows: Row[] }> {
  const { ref, credentials } = await readRef(config)
  const rows = everyServer(ref).map(async (listed): Promise<Row> => {
    const url = listed.alive ? listed.endpoint?.peer : undefined
    return {
      ...listed,
      status: url === undefined ? null : await askServerStatus({ url, port: 'peers', credentials }, data),
    }
  })
  return { ref, rows: await Promise.all(rows) }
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
