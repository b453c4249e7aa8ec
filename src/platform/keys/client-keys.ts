/**
 * The list of clients and workers that may connect: one file for each, named after its public key. The list contains no
 * secrets. Limited keys have a folder of their own, because a release that knows no rights would grant them all. If a
 * key is in both folders, it is limited.
 */
import { chmodSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Rights, readRights } from '../../protocol/rights.ts'
import { replaceFileSync, syncPathSync } from '../disk/atomic.ts'
import { readText } from '../text/decode.ts'

export type ClientKey = {
  name: string
  publicKey: Buffer
  /** The service of BROKER_ROUTES whose worker this is; null for a client. */
  worker: string | null
  /** The name that this client may serve, if there is one. */
  serves?: string
  /** Missing if the key has all rights. */
  rights?: Rights
}

export const isKeyName = (name: unknown): name is string => typeof name === 'string' && /^\w[\w.-]{0,63}$/.test(name)

const FULL = 'clients'
const LIMITED = 'limited'
/** The format of a limited key's file. */
const FORMAT = 1
/** In Docker, root writes the list and other users read it. */
const MODES = { folder: 0o755, file: 0o644 }

const fileOf = (directory: string, folder: string, hex: string): string => join(directory, folder, `${hex}.json`)
const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === 'ENOENT'

/** @returns null if the key is not in the list, or its file is unreadable or damaged */
export function findClientKey(directory: string, publicKey: Buffer): ClientKey | null {
  const hex = publicKey.toString('hex')
  try {
    return parseLimitedKey(readText(fileOf(directory, LIMITED, hex)), publicKey)
  } catch (error) {
    if (!isMissing(error)) return null
  }
  try {
    return parseClientKey(readText(fileOf(directory, FULL, hex)), publicKey)
  } catch {
    return null
  }
}

/** @returns null if a field is wrong @throws if the text is not a JSON object */
export function parseClientKey(text: string, publicKey: Buffer): ClientKey | null {
  const { name, worker, serves } = JSON.parse(text)
  if (!isKeyName(name) || (worker !== null && typeof worker !== 'string')) return null
  return { name, publicKey, worker, ...(typeof serves === 'string' && { serves }) }
}

function parseLimitedKey(text: string, publicKey: Buffer): ClientKey | null {
  const { format, rights: given } = JSON.parse(text)
  const [key, rights] = [parseClientKey(text, publicKey), readRights(given)]
  return format === FORMAT && key?.worker === null && rights !== null ? { ...key, rights } : null
}

/** A text that changes whenever the rights of a key do. It costs less than reading them. */
export function versionOfKey(directory: string, hex: string): string {
  try {
    const file = statSync(fileOf(directory, LIMITED, hex), { throwIfNoEntry: false })
    return file === undefined ? FULL : `${file.ino} ${file.ctimeMs} ${file.size}`
  } catch {
    return 'unreadable'
  }
}

/** The public keys in the list, as hex. @throws if a folder exists but cannot be read */
export const listPublicKeys = (directory: string): Set<string> =>
  new Set([FULL, LIMITED].flatMap((folder) => publicKeysIn(join(directory, folder))))

function publicKeysIn(folder: string): string[] {
  try {
    return readdirSync(folder).flatMap((file) => /^([0-9a-f]{64})\.json$/.exec(file)?.[1] ?? [])
  } catch (error) {
    if (isMissing(error)) return []
    throw error
  }
}

export const listClientKeys = (directory: string): ClientKey[] =>
  [...listPublicKeys(directory)]
    .flatMap((hex) => findClientKey(directory, Buffer.from(hex, 'hex')) ?? [])
    .sort((a, b) => a.name.localeCompare(b.name))

/** Adds a key, or changes its rights. At every moment it has either its old rights or its new ones. */
export function storeClientKey(directory: string, { name, publicKey, worker, serves, rights }: ClientKey): void {
  const [own, other] = rights === undefined ? [FULL, LIMITED] : [LIMITED, FULL]
  const hex = publicKey.toString('hex')
  const fields = { name, worker, serves }
  const stored = rights === undefined ? fields : { format: FORMAT, ...fields, rights }
  mkdirSync(join(directory, own), { recursive: true })
  chmodSync(join(directory, own), MODES.folder)
  replaceFileSync(fileOf(directory, own, hex), `${JSON.stringify(stored)}\n`, MODES.file)
  removeIfThere(fileOf(directory, other, hex))
}

export function removeClientKey(directory: string, { publicKey }: ClientKey): void {
  // In this order, an interruption cannot leave a limited key with all rights.
  for (const folder of [FULL, LIMITED]) removeIfThere(fileOf(directory, folder, publicKey.toString('hex')))
}

function removeIfThere(path: string): void {
  try {
    rmSync(path)
    syncPathSync(dirname(path))
  } catch (error) {
    if (!isMissing(error)) throw error
  }
}
