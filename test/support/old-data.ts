/**
 * Reads and writes the data directories of earlier builds in `test/vectors/data`. Each is one gzipped file, which begins with a
 * line of JSON that describes the rest. Zeros at the end of a file are left out: old journals consist mostly of them.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { CallError, type Client, connect, type Data } from '../../src/client/client.ts'
import type { Cluster } from './cluster.ts'
import { askEtcd, type Etcd, startEtcd } from './etcd.ts'
import { waitFor } from './wait.ts'

/** A client's key file, in a directory whose cluster ran with ACCESS=keys. */
export const KEY_FILE = 'ana.key'
/** The folder with etcd's data, in a directory whose servers followed a log. */
export const ETCD_FOLDER = 'etcd'

/** The key file in a directory that has further keys. */
const PROGRAM_KEY_FILE = 'program.key'

export const keyFileIn = (dataDir: string): string | undefined =>
  [KEY_FILE, PROGRAM_KEY_FILE].map((name) => join(dataDir, name)).find(existsSync)

/** Connects to a cluster, with the key file of its directory if there is one. */
export function connectTo({ config, dataDir }: Cluster): Client {
  const key = keyFileIn(dataDir)
  return connect({ broker: config.brokerUrls, ...(key !== undefined && { key }) })
}

/** Starts etcd on the data in a restored directory. */
export async function resumeEtcd(dataDir: string): Promise<Etcd> {
  const etcd = await startEtcd()
  const node = etcd.nodes[0]!
  try {
    await node.kill()
    rmSync(node.dataDir, { recursive: true })
    renameSync(join(dataDir, ETCD_FOLDER), node.dataDir)
    node.start()
    await waitFor(() => askEtcd(`127.0.0.1:${node.port}`, 'kv/range', { key: 'AA==' }), 'etcd to be back', 60_000)
    return etcd
  } catch (error) {
    await etcd.stop()
    throw error
  }
}

/** A request and its outcome: the data of the reply, or the code of the error. */
export type Answered = { service: string; data: Data; id?: string; reply: Data | string }

/** The answers of the build that wrote a directory. Every later build must give the same ones. */
export type Known = {
  reads: Answered[]
  /** Writes, by id. Sent again, they are answered as before and have no effect. */
  writes: Answered[]
  /** Texts that were answered OK shortly before the cluster was stopped. */
  last: string[]
}

/** Sends a request and returns its outcome, without the fields that depend on time. */
export async function answer(client: Client, { service, data, id }: Omit<Answered, 'reply'>): Promise<Answered> {
  const asked = { service, data, ...(id !== undefined && { id }) }
  try {
    const all = await client.call(service, data, { id, deadlineMs: 60_000 })
    const { clock: _, timestamp: __, position: ___, token, expires: ____, ...reply } = all
    return { ...asked, reply: { ...reply, ...(token !== undefined && { token: true }) } }
  } catch (error) {
    if (!(error instanceof CallError)) throw error
    return { ...asked, reply: error.code }
  }
}

type Header = { known: Known; files: { path: string; bytes: number; stored: number }[] }

const FOLDER = join(import.meta.dirname, '..', '..', '..', 'test', 'vectors', 'data')

export const oldData = (): string[] => readdirSync(FOLDER).map((name) => name.replace(/\.gz$/, ''))

/** Stores a data directory under a name. */
export function packData(name: string, dataDir: string, known: Known): void {
  const contents: Buffer[] = []
  const files: Header['files'] = []
  for (const path of (readdirSync(dataDir, { recursive: true }) as string[]).sort()) {
    if (!statSync(join(dataDir, path)).isFile()) continue
    const whole = readFileSync(join(dataDir, path))
    const stored = whole.subarray(0, whole.findLastIndex((byte) => byte !== 0) + 1)
    files.push({ path, bytes: whole.length, stored: stored.length })
    contents.push(stored)
  }
  const header = Buffer.from(`${JSON.stringify({ known, files } satisfies Header)}\n`)
  writeFileSync(join(FOLDER, `${name}.gz`), gzipSync(Buffer.concat([header, ...contents]), { level: 9 }))
}

/** Restores a stored data directory, with every file in its original length. */
export function unpackData(name: string, dataDir: string): Known {
  const all = gunzipSync(readFileSync(join(FOLDER, `${name}.gz`)))
  let at = all.indexOf(10) + 1
  const { known, files } = JSON.parse(all.toString('utf8', 0, at)) as Header
  for (const { path, bytes, stored } of files) {
    mkdirSync(dirname(join(dataDir, path)), { recursive: true, mode: 0o700 })
    writeFileSync(join(dataDir, path), all.subarray(at, at + stored), { mode: 0o600 })
    truncateSync(join(dataDir, path), bytes)
    at += stored
  }
  return known
}
