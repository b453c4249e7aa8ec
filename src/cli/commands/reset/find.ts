/**
 * Tells Compasso's files from other people's. A folder's name proves nothing: it counts only if it holds a file that
 * Compasso has written, and then only the names that Compasso uses are taken from it.
 */

import { readdir, readFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { isLockFile } from '../../../platform/disk/lock.ts'
import { KEY_FOLDERS } from '../../../platform/keys/client-keys.ts'
import { parseClusterKey } from '../../../platform/keys/cluster-key.ts'
import { ARCHIVE, isArchiveName } from '../../../store/compaction/manifest.ts'
import { BUILTIN_CHECKPOINT_FILE, LOG_CHECKPOINT_FILE, restoredPath } from '../../../store/directory/format.ts'
import { hasMarker } from '../../../store/directory/marker.ts'
import { serversIn } from '../../../store/files/server-folders.ts'

export type Folder = {
  path: string
  /** The entries that Compasso made, and the others, relative to `path`. Locks are in neither list. */
  own: string[]
  foreign: string[]
  /** The subfolders that Compasso made, and that go if they end up empty. */
  subfolders: string[]
}

const JOURNAL = /^(?:private\/)?journal(?:-\d+(?:\.jsonl|\.free|\.wal)|\.free)(?:\.new)?$/
const OF_SERVER = [
  JOURNAL,
  /^(?:private\/)?(?:(?:server|log|cluster|marks|disk-history|registry)\.json|window|suspect|marker)(?:\.new)?$/,
  /^private\/(?:cut-\d+|unclean|index|checked|snapshot(?:\.new)?)$/,
  /^private\/(?:publications|messages|plays|queues|_pieces)\.index$/,
  /^(?:private\/)?damaged-\d{4}-\d\d-\d\dT[\d-]+Z(?:-\d+)?$/,
  /^private\/damaged-end-\d+-\d+$/,
]
const OF_REF = /^ref_servers\.json(?:\.new)?$/
const OF_CONSOLE = /^queues\.history(?:\.new)?$/
const OF_KEYS =
  /^(?:cluster\.json(?:\.[0-9a-f]{16}|\.unused|\.former(?:\.new)?)?|(?:clients|limited|removed)\/[0-9a-f]{64}\.json(?:\.new|\.[0-9a-f]{16})?)$/

/** The folders of servers, ref and console. @param logs the names of the public files that the services write */
export async function findData(dataDir: string, logs: readonly string[]): Promise<Folder[]> {
  const servers = (await serversIn(dataDir)).map((name) => join(dataDir, name))
  const paths = [...servers, restoredPath(dataDir)]
  const found = await Promise.all(paths.map((path) => findServer(path, logs)))
  const ref = await sort(join(dataDir, 'ref'), [], (name) => OF_REF.test(name))
  const graphs = await sort(join(dataDir, 'console'), [], (name) => OF_CONSOLE.test(name))
  return [...found, ref, graphs].filter((folder): folder is Folder => folder !== null && folder.own.length > 0)
}

/** @param isBesideData whether the rest of a cluster was found, so that even a damaged key is known to be Compasso's */
export async function findKeys(path: string, isBesideData: boolean): Promise<Folder | null> {
  if (!isBesideData && parseClusterKey(await textOf(join(path, 'cluster.json'))) === null) return null
  const keys = await sort(path, KEY_FOLDERS, (name) => OF_KEYS.test(name))
  return keys.own.length > 0 ? keys : null
}

/** The folders in which a process of the cluster may hold a lock. */
export async function lockedPlaces(dataDir: string): Promise<string[]> {
  const servers = (await serversIn(dataDir)).map((name) => join(dataDir, name))
  const places = [dataDir, join(dataDir, 'ref'), ...servers.flatMap((path) => [path, join(path, 'private')])]
  const hasLock = await Promise.all(
    places.map(async (path) => (await namesIn(path)).some((name) => isLockFile(basename(name)))),
  )
  return places.filter((_, index) => hasLock[index])
}

async function findServer(path: string, logs: readonly string[]): Promise<Folder | null> {
  const read = (name: string): Promise<string>[] => [textOf(join(path, name)), textOf(join(path, 'private', name))]
  const texts = (await Promise.all(['server.json', 'log.json', 'cluster.json'].flatMap(read))).join('\n')
  // A checkpoint lists the public files of plug-ins that are not installed any more, too.
  const listed = [...texts.matchAll(/"([a-z_]+)":\s*\{\s*"bytes"/g)].map(([, log]) => log!)
  const publics = new Set([...logs, ...listed].map((log) => `${log}.jsonl`))
  const isPublic = (name: string): boolean =>
    publics.has(name.replace(/^(?:private\/)?([a-z_]+)(?:\.jsonl)?\.mended$/, '$1.jsonl'))
  const isArchived = (name: string): boolean => name.includes('/') && isArchiveName(basename(name, '.mended'))
  const isOwn = (name: string): boolean =>
    isPublic(name) || isArchived(name) || OF_SERVER.some((form) => form.test(name))
  const folder = await sort(path, ['private', ARCHIVE], isOwn)
  const hasCheckpoint = /"checkpoint":\s*\{[^{]*"position"/.test(texts)
  const hasMark = /^\{"cluster":"[\w-]*","name":"[\w.-]+"\}$/m.test(texts)
  const hasJournal = folder.own.some((name) => name.endsWith('.wal'))
  const isMarked = hasMarker(path, BUILTIN_CHECKPOINT_FILE) || hasMarker(path, LOG_CHECKPOINT_FILE)
  return hasCheckpoint || hasMark || hasJournal || isMarked ? folder : null
}

async function sort(path: string, inner: readonly string[], isOwn: (name: string) => boolean): Promise<Folder> {
  const top = await namesIn(path)
  const subfolders = inner.filter((name) => top.includes(name))
  const names = top.filter((name) => !subfolders.includes(name))
  for (const folder of subfolders) for (const name of await namesIn(join(path, folder))) names.push(`${folder}/${name}`)
  const entries = names.filter((name) => !isLockFile(basename(name))).sort()
  return { path, own: entries.filter(isOwn), foreign: entries.filter((name) => !isOwn(name)), subfolders }
}

/** What is missing is empty. What cannot be read is an error, because it may hold data. */
const orEmpty =
  <T>(empty: T) =>
  (error: NodeJS.ErrnoException): T => {
    if (['ENOENT', 'ENOTDIR', 'EISDIR'].includes(error.code ?? '')) return empty
    throw error
  }
const namesIn = (path: string): Promise<string[]> => readdir(path).catch(orEmpty<string[]>([]))
const textOf = (path: string): Promise<string> => readFile(path, 'utf8').catch(orEmpty(''))
