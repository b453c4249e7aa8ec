/** Uses the tools for storage of a running cluster, and looks at what its servers keep. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { sha256Of } from '../../../src/platform/disk/checked-json.ts'
import type { AskTarget } from '../../../src/platform/net/ask.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import type { Whereabouts } from '../../../src/protocol/status.ts'
import type { StorageReport } from '../../../src/protocol/storage-tools.ts'
import { stagingFolder } from '../../../src/store/archive/paths.ts'
import { type Cluster, waitFor } from '../cluster/cluster.ts'
import { TEST_KEY } from '../cluster/keys.ts'

const LIMIT_MS = 90_000

export async function peerOf(cluster: Cluster, server: string): Promise<AskTarget> {
  const response = await fetch(cluster.healthUrl(server).replace('/healthz', '/peer'))
  const { endpoint } = (await response.json()) as Whereabouts
  return { url: endpoint.peer, port: 'peers', credentials: TEST_KEY.credentials }
}

/** Repeats a request that was refused for the moment, or that found its server starting. */
export async function patiently<T>(request: () => Promise<T>): Promise<T> {
  let last: unknown
  const attempt = (): Promise<[T] | null> =>
    request().then(
      (reply) => [reply],
      (error) => {
        last = error
        if (error instanceof TypeError || ['unavailable', 'timeout', 'expelled'].includes(error.code)) return null
        throw error
      },
    )
  return (await waitFor(attempt, () => `an answer; the last error was ${last}`, LIMIT_MS))[0]
}

/** The regular files in and below a folder. One that a server removes meanwhile is left out. */
export function filesBelow(folder: string, prefix = ''): [path: string, bytes: Buffer][] {
  const unlessGone = <T>(read: () => T[]): T[] => {
    try {
      return read()
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
      throw error
    }
  }
  return unlessGone(() => readdirSync(folder, { withFileTypes: true })).flatMap((entry) => {
    const [path, name] = [join(folder, entry.name), prefix + entry.name]
    if (entry.isDirectory()) return filesBelow(path, `${name}/`)
    return entry.isFile() ? unlessGone<[string, Buffer]>(() => [[name, readFileSync(path)]]) : []
  })
}

/** The files below a folder that have one of the texts. */
export const tracesIn = (folder: string, texts: readonly string[]): string[] =>
  filesBelow(folder).flatMap(([path, bytes]) =>
    texts.filter((text) => bytes.includes(text)).map((t) => `${path}: ${t}`),
  )

/** The archive and the live files that have lines, in the order of their lines. */
function keptFiles({ dataDir }: Cluster, server: string): [string, Buffer][] {
  const folder = join(dataDir, server)
  const live = readdirSync(folder).filter((name) => name.endsWith('.jsonl'))
  return [
    ...filesBelow(join(folder, 'archive')).sort(([a], [b]) => (a < b ? -1 : 1)),
    ...live.sort().map((name): [string, Buffer] => [name, readFileSync(join(folder, name))]),
  ].filter(([, bytes]) => bytes.length > 0)
}

/** All lines that a server has of a log. */
export const storedLines = (cluster: Cluster, server: string, log: string): Data[] =>
  keptFiles(cluster, server)
    .filter(([name]) => name.startsWith(`${log}.`))
    .flatMap(([, bytes]) => bytes.toString().trimEnd().split('\n'))
    .map((line) => JSON.parse(line))

/**
 * Waits until all servers are ready, have the same snapshot and the same bytes, no compaction is under way, and
 * `isDone` holds.
 * @param diverging the only server that may have logged DIVERGED
 * @returns the report of the first server
 */
export async function untilSame(
  cluster: Cluster,
  servers: readonly string[],
  isDone: (report: StorageReport) => boolean = () => true,
  diverging?: string,
): Promise<StorageReport> {
  let seen: unknown
  const look = async (): Promise<StorageReport | null> => {
    const reports: StorageReport[] = []
    for (const server of servers) {
      if (!(await cluster.isReady(server))) return null
      reports.push(await patiently(async () => askStorage(await peerOf(cluster, server), 'storage', { brief: true })))
    }
    seen = reports.map(({ position, base, cut, erasures }) => ({ position, base, cut, erasures }))
    if (!reports.every((report) => report.base?.cut === report.agreed && report.cut === null && isDone(report)))
      return null
    // A report shows the new snapshot before the files have their new names.
    const isSwitching = (server: string, index: number): boolean =>
      existsSync(stagingFolder(join(cluster.dataDir, server), reports[index]!.base!.cut))
    if (servers.some(isSwitching)) return null
    const sums = servers.map((server) => keptFiles(cluster, server).map(([name, bytes]) => [name, sha256Of(bytes)]))
    seen = sums
    return sums.every((one) => isDeepStrictEqual(one, sums[0])) ? reports[0]! : null
  }
  const tail = (): string => cluster.log().split('\n').slice(-30).join('\n')
  const report = await waitFor(look, () => `equal directories: ${JSON.stringify(seen)}\n${tail()}`, LIMIT_MS)
  const lines = cluster.log().split('\n')
  assert.deepEqual(
    lines.filter((line) => line.includes('DIVERGED') && !line.includes(`"process":"${diverging}"`)),
    [],
  )
  return report
}
