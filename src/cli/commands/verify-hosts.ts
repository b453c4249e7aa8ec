/** The part of `compasso verify` for servers whose folders are on other hosts. It compares their checksums. */

import { SKIPPED } from '../../core/records/lines.ts'
import type { Config } from '../../platform/config/config.ts'
import { servers as named } from '../../platform/logger/phrases.ts'
import type { AskTarget } from '../../platform/net/ask.ts'
import { compareChecksums } from '../../platform/net/comparison.ts'
import type { Difference } from '../../protocol/console/live.ts'
import { showBytes } from '../../protocol/display/files.ts'
import { isStarting } from '../../protocol/status.ts'
import { createApplication, NO_HOST, withInternal } from '../../services/index.ts'
import { readFolders } from '../../store/files/server-folders.ts'
import { type Row, readStatus } from '../cluster/status.ts'

/** `bytes` is the length that the live files of all `compared` ranks have. `unchecked` says what is left out. */
export type HostsReport = { compared: number[]; bytes: number; problems: string[]; unchecked: string[] }

/**
 * @param here the servers' folders on this host
 * @returns null if all servers of the cluster have their folders here
 */
export async function compareHosts(config: Config, here: readonly string[]): Promise<HostsReport | null> {
  try {
    return await compare(config, here)
  } catch (error) {
    return { compared: [], bytes: 0, problems: [], unchecked: [`any other hosts: ${(error as Error).message}`] }
  }
}

async function compare(config: Config, here: readonly string[]): Promise<HostsReport | null> {
  const { ref, rows, credentials } = await readStatus(config, { look: true })
  const folders = await readFolders(config.dataDir, here)
  if (!folders.some(({ cluster }) => cluster === ref.cluster))
    throw new Error(`the cluster at ${config.refUrl} is not that of ${config.dataDir}`)
  if (rows.every(({ rank }) => here.includes(`server-${rank}`))) return null
  const open = rows.filter(({ status }) => status !== null && !isStarting(status.state))
  const logs = folders.flatMap(({ live }) => [...live.keys()])
  const all = new Set([...logs, ...withInternal(createApplication(NO_HOST, [])).logs, SKIPPED])
  const at = (url: string): AskTarget => ({ url, port: 'peers', credentials })
  const servers = open.map(({ rank, endpoint }) => ({ rank, peer: endpoint!.peer }))
  if (servers.length === 0) throw new Error('no server has opened its files')
  const { ranks, bytes, differences } = await compareChecksums(servers, [...all], at)
  const whyNot = (row: Row): string =>
    open.includes(row)
      ? 'is at an older compaction'
      : row.status === null
        ? 'does not answer'
        : `is ${row.status.state}`
  return {
    compared: ranks,
    bytes,
    problems: [...differences.flatMap(describeDifference), ...differingArchives(open), ...rows.flatMap(changesOf)],
    unchecked: rows.filter(({ rank }) => !ranks.includes(rank)).map((row) => `server ${row.rank} ${whyNot(row)}`),
  }
}

const describeDifference = ({ log, groups, damaged }: Difference): string[] => [
  ...(groups.length > 1 ? [`FILES DIFFER: ${log}.jsonl of ${groups.map(named).join(', and of ')}`] : []),
  ...(damaged.length > 0 ? [`DAMAGE: ${log}.jsonl of ${named(damaged)}`] : []),
]

/** A manifest has the checksums of the whole archive. */
const differingArchives = (rows: readonly Row[]): string[] =>
  rows.flatMap(({ rank, status }) => {
    const first = rows.find((other) => other.status!.base?.cut === status!.base?.cut)!
    const isSame = first.status!.base?.sha256 === status!.base?.sha256
    return isSame ? [] : `FILES DIFFER: archive/ of server ${first.rank}, and of server ${rank}`
  })

const changesOf = ({ rank, status }: Row): string[] =>
  (status?.changes ?? []).flatMap(({ state, text }) => (state === 'repaired' ? [] : `CHANGED: server ${rank}: ${text}`))

export function describeHosts({ compared, bytes, problems, unchecked }: HostsReport): string[] {
  const same = `over the network: the files of ${named(compared)} are identical as far as all have them (${showBytes(bytes)})`
  const verdict = problems.length === 0 && compared.length > 1 ? [same] : problems
  return [...verdict, ...unchecked.map((why) => `NOT COMPARED: ${why}`)]
}
