/**
 * Reads the servers' addresses in a node's folder, as entries of a list of peers. Files that cannot be read give none:
 * the roles report those.
 */
import { join } from 'node:path'
import type { Config } from '../../platform/config/config.ts'
import { showPeer } from '../../platform/config/peers.ts'
import { readUrl } from '../../platform/net/zmtp/address.ts'
import type { Member } from '../../protocol/replica.ts'
import { loadState, stateFile } from '../../ref/state-file.ts'
import { viewsInJournal } from '../../server/builtin/stored-views.ts'

export const advertisedEntry = ({ advertiseHost, portOffset }: Config): string =>
  showPeer({ host: advertiseHost.toLowerCase(), offset: portOffset })

function entryOf({ peerPort, portOffset }: Config, { endpoint }: Member): string {
  const { host, port } = readUrl(endpoint.peer)
  return showPeer({
    host: host.toLowerCase(),
    offset: peerPort === 0 ? portOffset : Math.max(0, port - peerPort + portOffset),
  })
}

/** Where the folder has last run, if it was a cluster of one. */
export function lastLoneEntry(config: Config): string[] {
  try {
    const members = loadState(stateFile(join(config.dataDir, 'ref')))?.view?.members ?? []
    return members.length === 1 ? [entryOf(config, members[0]!)] : []
  } catch {
    return []
  }
}

/** The members of the views in the journal. */
export async function storedEntries(config: Config): Promise<string[]> {
  try {
    const views = await viewsInJournal(join(config.dataDir, config.name))
    return views.flatMap(({ members }) => members.map((member) => entryOf(config, member)))
  } catch {
    return []
  }
}
