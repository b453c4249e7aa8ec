/**
 * The files of the list of keys: one for each key, named after its public key. They contain no secrets. Limited keys
 * have a folder of their own, because a release that knows no rights would grant them all. If a key is in several
 * folders, `removed` counts first, and then `limited`.
 *
 * One flipped bit can turn the pattern `orders.` into `orders*`, so a file that grants rights has a checksum in `crc`.
 * A stored file may lack that field.
 */
import { randomBytes } from 'node:crypto'
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { crc32 } from 'node:zlib'
import { type Data, isMap, parseJson } from '../../protocol/envelope.ts'
import { type Rights, readRights } from '../../protocol/rights.ts'
import { replaceFileSync, syncPathSync } from '../disk/atomic.ts'
import { readText } from '../text/decode.ts'
import { isWithin } from './narrowing.ts'

/** A version vector: for each host, the `version` of its last change of rights that an entry takes into account. */
export type Seen = Readonly<Record<string, number>>

const isSeen = (value: unknown): value is Seen =>
  isMap(value) &&
  Object.entries(value).every(([host, version]) => /^[0-9a-f]+$/.test(host) && Number.isSafeInteger(version))

export type ClientKey = {
  name: string
  publicKey: Buffer
  /** The service of BROKER_ROUTES whose worker this is; null for a client. */
  worker: string | null
  /** The name that this client may serve, if there is one. */
  serves?: string
  /** Set if gateways derive the key from a bearer token (tokens.ts). */
  http?: true
  /** It grows with each change. Missing counts as 0. */
  version?: number
  /** Missing in a key that no host has changed. */
  seen?: Seen
  /** Missing if the key has all rights. */
  rights?: Rights
}

export type RemovedKey = { name: string; publicKey: Buffer; removed: true }
export type Entry = ClientKey | RemovedKey

export const isRemoved = (entry: Entry): entry is RemovedKey => 'removed' in entry

export const isKeyName = (name: unknown): name is string => typeof name === 'string' && /^\w[\w.-]{0,63}$/.test(name)

const FULL = 'clients'
const LIMITED = 'limited'
const REMOVED = 'removed'
export const KEY_FOLDERS = [FULL, LIMITED, REMOVED]
/** The format of the files in `limited` and `removed`. */
const FORMAT = 1
/** In Docker, root writes the list and other users read it. */
const MODES = { folder: 0o755, file: 0o644 }

const fileOf = (directory: string, folder: string, hex: string): string => join(directory, folder, `${hex}.json`)
const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'ENOENT'

/** @returns null if the key has no file, or that is unreadable or damaged */
export function readEntry(directory: string, publicKey: Buffer): Entry | null {
  const textIn = (folder: string): string | null => {
    try {
      return readText(fileOf(directory, folder, publicKey.toString('hex')))
    } catch (error) {
      if (isMissing(error)) return null
      throw error
    }
  }
  try {
    const removed = textIn(REMOVED)
    if (removed !== null) return parseRemovedKey(removed, publicKey)
    const limited = textIn(LIMITED)
    return limited === null ? parseClientKey(textIn(FULL) ?? '{}', publicKey) : parseLimitedKey(limited, publicKey)
  } catch {
    return null
  }
}

/** It stays the same if an editor saves the file in another layout or form of Unicode. */
const checksumOf = (fields: Data): number => crc32(JSON.stringify(fields).normalize())

/** @returns no fields if they do not match their checksum @throws if the text is not a JSON object */
function parseChecked(text: string): Data {
  const { crc, ...fields } = JSON.parse(text)
  return crc === undefined || crc === checksumOf(fields) ? fields : {}
}

/** @returns null if a field is wrong @throws if the text is not a JSON object */
export const parseClientKey = (text: string, publicKey: Buffer): ClientKey | null =>
  keyOfFields({ ...parseChecked(text), rights: undefined }, publicKey)

function parseLimitedKey(text: string, publicKey: Buffer): ClientKey | null {
  const fields = parseChecked(text)
  return fields.format === FORMAT && fields.rights !== undefined ? keyOfFields(fields, publicKey) : null
}

/** The file counts whatever it holds. */
function parseRemovedKey(text: string, publicKey: Buffer): RemovedKey {
  const fields = parseJson(text)
  return { name: isMap(fields) && isKeyName(fields.name) ? fields.name : 'unknown', publicKey, removed: true }
}

/** Reads what `fieldsOf` gives for a key that is not removed. @returns null if a field is wrong */
export function keyOfFields(fields: Data, publicKey: Buffer): ClientKey | null {
  const { name, worker, serves, http, version, seen } = fields
  if (!isKeyName(name) || (worker !== null && typeof worker !== 'string')) return null
  const rights = fields.rights === undefined ? undefined : readRights(fields.rights)
  if (rights === null || (rights !== undefined && worker !== null)) return null
  return {
    name,
    publicKey,
    worker,
    ...(typeof serves === 'string' && { serves }),
    ...(http === true && { http }),
    ...(Number.isSafeInteger(version) && { version: version as number }),
    ...(isSeen(seen) && { seen }),
    ...(rights !== undefined && { rights }),
  }
}

/** All but the public key, in a fixed order. */
export function fieldsOf(entry: Entry): Data {
  if (isRemoved(entry)) return { name: entry.name }
  const { name, worker, serves, http, version, seen, rights } = entry
  const fields = Object.entries({ name, worker, serves, http, version, seen, rights })
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined))
}

/** `mark` changes whenever a key's files do. A key is half removed while a file that admits it is left. */
export type KeyFiles = { mark: string; isHalfRemoved: boolean }

/** By public key, as hex. This costs less than reading the files. @throws if a folder exists but cannot be read */
export function listFiles(directory: string): Map<string, KeyFiles> {
  const removed = new Set(publicKeysIn(join(directory, REMOVED)))
  const all = new Map([...removed].map((hex): [string, KeyFiles] => [hex, { mark: REMOVED, isHalfRemoved: false }]))
  for (const folder of [FULL, LIMITED])
    for (const hex of publicKeysIn(join(directory, folder))) {
      const file = statSync(fileOf(directory, folder, hex), { throwIfNoEntry: false })
      const mark = `${all.get(hex)?.mark} ${folder} ${file?.ino} ${file?.ctimeMs} ${file?.size}`
      all.set(hex, { mark, isHalfRemoved: removed.has(hex) })
    }
  return all
}

/** The keys whose files admit nobody, unless a newer release has written them. @throws if they cannot be read */
export function findDamagedKeys(directory: string): { hex: string; paths: string[] }[] {
  const isNewer = (path: string): boolean => {
    const { crc, ...fields } = (parseJson(readFileSync(path, 'utf8')) ?? {}) as Data
    return Number(fields.format) > FORMAT && (crc === undefined || crc === checksumOf(fields))
  }
  return [...listFiles(directory).keys()].flatMap((hex) => {
    const paths = KEY_FOLDERS.map((folder) => fileOf(directory, folder, hex)).filter(existsSync)
    return readEntry(directory, Buffer.from(hex, 'hex')) !== null || paths.some(isNewer) ? [] : { hex, paths }
  })
}

function publicKeysIn(folder: string): string[] {
  try {
    return readdirSync(folder).flatMap((file) => /^([0-9a-f]{64})\.json$/.exec(file)?.[1] ?? [])
  } catch (error) {
    if (isMissing(error)) return []
    throw error
  }
}

/** Adds, changes or removes a key. At every moment it has either its old rights or its new ones. */
export function storeEntry(directory: string, entry: Entry): void {
  const hex = entry.publicKey.toString('hex')
  const write = (folder: string): void => {
    const path = fileOf(directory, folder, hex)
    const fields: Data = folder === FULL ? fieldsOf(entry) : { format: FORMAT, ...fieldsOf(entry) }
    if (folder !== REMOVED) fields.crc = checksumOf(fields)
    // Several processes of a host may write the same file at once.
    const temporary = `${path}.${randomBytes(8).toString('hex')}`
    makeFolder(directory, folder)
    try {
      replaceFileSync(path, `${JSON.stringify(fields)}\n`, MODES.file, temporary)
    } finally {
      rmSync(temporary, { force: true })
    }
  }
  if (!isRemoved(entry)) {
    const [own, other] = entry.rights === undefined ? [FULL, LIMITED] : [LIMITED, FULL]
    write(own)
    // Another process may have stored a later version meanwhile.
    const path = fileOf(directory, other, hex)
    if (versionIn(path) <= (entry.version ?? 0)) removeIfThere(path)
    return
  }
  try {
    if (!existsSync(fileOf(directory, REMOVED, hex))) write(REMOVED)
  } finally {
    removeGrants(directory, hex)
  }
}

/** Whether the files give the key a right that the entry does not. */
export function filesGrantMore(directory: string, entry: Entry): boolean {
  const stored = readEntry(directory, entry.publicKey)
  if (stored === null || isRemoved(stored)) return false
  return isRemoved(entry) || ((stored.version ?? 0) <= (entry.version ?? 0) && !isWithin(stored.rights, entry.rights))
}

/**
 * Stores a change that is in force. If that fails, it deletes the files that grant more, which needs no space. Until a
 * later attempt succeeds, a restart then finds no key, instead of one with its old rights.
 */
export function storeOrWithdraw(directory: string, entry: Entry): void {
  try {
    storeEntry(directory, entry)
  } catch (error) {
    if (!filesGrantMore(directory, entry)) throw error
    removeGrants(directory, entry.publicKey.toString('hex'))
    // That may have freed enough space.
    storeEntry(directory, entry)
  }
}

/** This also works on a full disk. In this order, an interruption cannot leave a limited key with all rights. */
export function removeGrants(directory: string, hex: string): void {
  for (const folder of [FULL, LIMITED]) removeIfThere(fileOf(directory, folder, hex))
}

function versionIn(path: string): number {
  try {
    return Number(JSON.parse(readText(path)).version) || 0
  } catch {
    return 0
  }
}

function makeFolder(directory: string, folder: string): void {
  const path = join(directory, folder)
  if (mkdirSync(path, { recursive: true }) !== undefined) syncPathSync(directory)
  chmodSync(path, MODES.folder)
  // After a command that root has run, the cluster's processes must still be able to write here.
  const { uid, gid } = statSync(directory)
  if (process.getuid?.() === 0 && statSync(path).uid !== uid) chownSync(path, uid, gid)
}

function removeIfThere(path: string): void {
  try {
    rmSync(path)
    syncPathSync(dirname(path))
  } catch (error) {
    if (!isMissing(error)) throw error
  }
}
