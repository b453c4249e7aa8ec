/**
 * The list of clients and workers that may connect: one file for each in the folder `clients`, named after its public
 * key. The list contains no secrets.
 */
import { chmodSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { replaceFileSync, syncPathSync } from '../disk/atomic.ts'
import { readText } from '../text/decode.ts'

export type ClientKey = {
  name: string
  publicKey: Buffer
  /** The service of BROKER_ROUTES whose worker this is; null for a client. */
  worker: string | null
  /** The name that this client may serve, if there is one. */
  serves?: string
}

export const isKeyName = (name: unknown): name is string => typeof name === 'string' && /^\w[\w.-]{0,63}$/.test(name)

const folderIn = (directory: string): string => join(directory, 'clients')
const fileOf = (directory: string, publicKey: Buffer): string =>
  join(folderIn(directory), `${publicKey.toString('hex')}.json`)

/** @returns null if the key is not in the list, or its file is unreadable or damaged */
export function findClientKey(directory: string, publicKey: Buffer): ClientKey | null {
  try {
    return parseClientKey(readText(fileOf(directory, publicKey)), publicKey)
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

/** The public keys in the list, as hex. @throws if the folder exists but cannot be read */
export function listPublicKeys(directory: string): string[] {
  try {
    return readdirSync(folderIn(directory)).flatMap((file) => /^([0-9a-f]{64})\.json$/.exec(file)?.[1] ?? [])
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw error
  }
}

export const listClientKeys = (directory: string): ClientKey[] =>
  listPublicKeys(directory)
    .flatMap((hex) => findClientKey(directory, Buffer.from(hex, 'hex')) ?? [])
    .sort((a, b) => a.name.localeCompare(b.name))

export function addClientKey(directory: string, { name, publicKey, worker, serves }: ClientKey): void {
  const path = fileOf(directory, publicKey)
  mkdirSync(folderIn(directory), { recursive: true })
  replaceFileSync(path, `${JSON.stringify({ name, worker, serves })}\n`)
  // In Docker, root writes the list and other users read it.
  chmodSync(folderIn(directory), 0o755)
  chmodSync(path, 0o644)
}

export function removeClientKey(directory: string, { publicKey }: ClientKey): void {
  rmSync(fileOf(directory, publicKey))
  syncPathSync(folderIn(directory))
}
