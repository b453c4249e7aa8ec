/** The format of a backup: `backup.json`, and the folder `files`. It needs no modes, times, links or empty files. */
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { z } from 'zod'
import { BlockSums, type Checksummed } from '../../core/records/sums.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { replaceFileSync } from '../../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { entryOf } from '../../platform/keys/exchange.ts'
import { NEWEST_LEVEL } from '../../protocol/levels.ts'
import { INVENTORY, type Inventory } from '../../server/storage/inventory.ts'
import { type StoredManifest, storedManifestOf } from '../../store/archive/archive.ts'
import { ARCHIVE, archivedOf, filesOf, isArchiveName, manifestName } from '../../store/compaction/manifest.ts'

/** Only a backup with `withoutKey` has format 2, so that older programs read all others. */
export const BACKUP_FORMAT = 2
export const HEAD_FILE = 'backup.json'
export const FILES = 'files'

const SECRET = z.string().regex(/^[0-9a-f]{64}$/)
const HEAD = INVENTORY.omit({ marks: true })
  .extend({
    /** When the backup began. */
    time: z.iso.datetime(),
    /** The cluster's key. A backup that a login has made has `withoutKey` instead. */
    secret: SECRET.optional(),
    /** The key's tag, and what a cluster with another key needs to read the stored hashes of passwords. */
    withoutKey: z.object({ tag: z.string(), hashSeal: SECRET }).optional(),
    keys: z.array(z.unknown().refine((fields) => entryOf(fields) !== null)),
  })
  .refine(({ secret, withoutKey }) => (secret === undefined) !== (withoutKey === undefined), { path: ['secret'] })
/** The content of `backup.json`. */
export type Head = z.output<typeof HEAD>

export type BackupFile = {
  /** Its name in `files`. */
  name: string
  /** The name under which servers give it, and its path in their directories. */
  remote: string
  place: string
  /** An interrupted run may have left more bytes after these. They do not count. */
  stated: Checksummed
}

export type Backup = {
  /** For an archive, this is only its name in messages. */
  folder: string
  isArchive?: true
  head: Head
  files: BackupFile[]
}

export const pathIn = (folder: string, name: string): string => join(folder, FILES, name)

export const isFileName = (name: string): boolean => isArchiveName(name) || /^[a-z_]+\.after-\d+\.jsonl$/.test(name)

export const sizeOf = (files: readonly BackupFile[]): number => files.reduce((sum, { stated }) => sum + stated.bytes, 0)

/** Whether a folder holds a backup, or the beginning of one. */
export const isBackup = (folder: string): boolean => [HEAD_FILE, FILES].some((name) => existsSync(join(folder, name)))

/** The files that the next compaction replaces come first. Most segments outlast it. */
export function listFiles(inventory: Inventory, stored: StoredManifest | null): BackupFile[] {
  const live = Object.entries(inventory.files).map(([log, stated]): BackupFile => {
    const { from } = archivedOf(stored?.manifest ?? null, log)
    return { name: `${log}.after-${from}.jsonl`, remote: log, place: `${log}.jsonl`, stated }
  })
  if (stored === null) return live
  const manifest = [manifestName(stored.cut), new BlockSums().followedBy([stored.bytes]).encode()] as const
  const archived = [manifest, ...filesOf(stored.manifest)].map(
    ([name, stated]): BackupFile => ({ name, remote: name, place: join(ARCHIVE, name), stated }),
  )
  return [...archived.slice(0, 2), ...live, ...archived.slice(2).reverse()]
}

export const damaged = (folder: string, what: string): StartError =>
  new StartError(`the backup in ${folder} is damaged: ${what}`)

export const showHead = (head: Head): string => showChecked({ format: head.withoutKey ? 2 : 1, ...head })

export const writeHead = (folder: string, head: Head): void =>
  replaceFileSync(join(folder, HEAD_FILE), showHead(head), 0o600)

/**
 * @returns null if the folder has no `backup.json`
 * @throws {StartError} if that file is damaged, or of a newer version
 */
export async function readHead(folder: string): Promise<Head | null> {
  const text = await readFile(join(folder, HEAD_FILE), 'utf8').catch(ifMissing(null))
  return text === null ? null : parseHead(folder, text)
}

/** @throws as `readHead` */
export function parseHead(folder: string, text: string): Head {
  let value: { format?: unknown; level?: unknown }
  try {
    value = readChecked(text) as typeof value
  } catch {
    const cause = text.includes('\r') ? '; its line ends were converted, so copy it again as binary' : ''
    throw damaged(folder, `${HEAD_FILE} does not match its checksum${cause}`)
  }
  const newer = (what: string, known: number): StartError =>
    new StartError(`the backup in ${folder} has ${what}, and this version knows those up to ${known}; upgrade Compasso`)
  if (Number(value.format) > BACKUP_FORMAT) throw newer(`format ${value.format}`, BACKUP_FORMAT)
  if (Number(value.level) > NEWEST_LEVEL) throw newer(`level ${value.level}`, NEWEST_LEVEL)
  const { data, error } = HEAD.safeParse(value)
  if (data === undefined) throw damaged(folder, `${error.issues[0]!.path.join('.')} in ${HEAD_FILE} is invalid`)
  return data
}

/** Reads `backup.json` and the manifest. @throws {StartError} */
export async function openBackup(folder: string): Promise<Backup> {
  const head = await readHead(folder)
  if (head === null) throw new StartError(whyNoBackup(folder))
  return backupOf(folder, head, (name) => readFile(pathIn(folder, name)).catch(ifMissing(null)))
}

/** @param read gives one of its files, or null if that is missing  @throws {StartError} */
export async function backupOf(
  folder: string,
  head: Head,
  read: (name: string) => Promise<Buffer | null>,
): Promise<Backup> {
  if (head.base === undefined) return { folder, head, files: listFiles(head, null) }
  const name = manifestName(head.base.cut)
  const bytes = await read(name)
  const stored = bytes && storedManifestOf(head.base, bytes)
  if (stored === null) throw damaged(folder, `${FILES}/${name} ${bytes ? 'does not match its checksum' : 'is missing'}`)
  return { folder, head, files: listFiles(head, stored) }
}

function whyNoBackup(folder: string): string {
  if (!existsSync(folder)) return `${folder} does not exist`
  if (isBackup(folder))
    return `the backup in ${folder} is incomplete: it has no ${HEAD_FILE}, which compasso backup writes last`
  return `${folder} is not a backup; give the folder that has ${HEAD_FILE}, or a tar file of it`
}
