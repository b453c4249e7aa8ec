/**
 * The cluster's key: 32 random bytes in the file `cluster.json`. A process that has them is a part of the cluster. They
 * are never used directly; each purpose derives a secret of its own.
 */

import { createHmac, randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { sharedByCopies } from '../base/copies.ts'
import { packageFile, salvageCommand } from '../base/installation.ts'
import { StartError, unusable } from '../base/start-error.ts'
import { placeOnce, syncPathSync } from '../disk/atomic.ts'
import { readText, TextError } from '../text/decode.ts'
import { readFormerSecrets } from './former-secrets.ts'
import { type Credentials, KEY_BYTES, makePair } from './pair.ts'
import { markUnused } from './unused.ts'

/** The bytes are private, so that logging or printing this object shows nothing. */
export class ClusterKey {
  readonly #bytes: Buffer
  readonly #formerSecrets: readonly Buffer[]
  #credentials: Credentials | undefined

  constructor(bytes: Buffer = randomBytes(KEY_BYTES), formerSecrets: readonly Buffer[] = []) {
    this.#bytes = bytes
    this.#formerSecrets = formerSecrets
  }

  /** See former-secrets.ts. */
  get formerSecrets(): readonly Buffer[] {
    return this.#formerSecrets
  }

  /** All processes of the cluster have the same pair, whether they listen or connect. */
  get credentials(): Credentials {
    if (this.#credentials === undefined) {
      const pair = makePair(this.secretFor('curve'))
      this.#credentials = { ...pair, serverKey: pair.publicKey }
    }
    return this.#credentials
  }

  /**
   * For the cluster's own clients: bots, gateways and commands. They send what users ask for, so their connections must
   * be worthless if somebody on the network diverts them to another port.
   */
  get clientCredentials(): Credentials {
    return { ...makePair(this.secretFor('curve client')), serverKey: this.credentials.serverKey }
  }

  /** The console makes the calls of a defined user with this, and the broker gives them that user's rights. */
  get actingCredentials(): Credentials {
    return { ...makePair(this.secretFor('curve acting')), serverKey: this.credentials.serverKey }
  }

  /** The key itself, as its file has it. Only backups need that. */
  reveal(): string {
    return this.#bytes.toString('hex')
  }

  /** Returns 32 bytes that are the same in every process, and reveal nothing about those of another purpose. */
  secretFor(purpose: string): Buffer {
    return createHmac('sha256', this.#bytes).update(purpose).digest()
  }
}

export const clusterKeyFile = (directory: string): string => join(directory, 'cluster.json')

/** A container's entry point has another copy of this module than the commands' bundle. */
const kept = sharedByCopies('kept cluster keys', () => new Map<string, ClusterKey>())

/** Reads the key now for all later readers. A container does this before it gives up the right to read the file. */
export function keepClusterKey(directory: string, key: ClusterKey = readClusterKey(directory)): void {
  kept.set(directory, key)
}

/**
 * @param instead what the caller takes in place of a missing key
 * @throws {StartError} if the file is missing, unreadable or damaged
 */
export function readClusterKey(directory: string, instead?: string): ClusterKey {
  if (kept.has(directory)) return kept.get(directory)!
  const path = clusterKeyFile(directory)
  let text: string
  try {
    text = readText(path)
  } catch (error) {
    if (error instanceof TextError) throw damagedKey(path, ` (${error.message})`)
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw unusable(path, error)
    throw new StartError(
      `there is no cluster key at ${path}; set DATA_DIR or KEYS_DIR as for the cluster, ${instead ? `or ${instead}, ` : ''}or see "In Docker" in ${packageFile('docs/operate/keys.md')}`,
    )
  }
  const key = parseClusterKey(text, readFormerSecrets(directory))
  if (key === null) throw damagedKey(path)
  return key
}

const damagedKey = (path: string, detail = ''): StartError =>
  new StartError(
    `${path} is damaged; restore it${detail}, or start a node with its secret in CLUSTER_SECRET. If the secret is lost, ` +
      `a single node gets a new key by ${salvageCommand()} — and a cluster by compasso keys retire on all stopped hosts`,
  )

/** Whether the file exists, may be read, and has no key. */
export function isDamagedKeyFile(path: string): boolean {
  try {
    return parseClusterKey(readText(path)) === null
  } catch (error) {
    return error instanceof TextError
  }
}

/** This avoids JSON.parse, whose errors quote the text. */
export const hexOfKeyFile = (text: string): string | undefined =>
  /^\s*\{\s*"secret"\s*:\s*"([0-9a-f]{64})"\s*\}\s*$/.exec(text)?.[1]

/** @returns null if the text is damaged */
export function parseClusterKey(text: string, formerSecrets?: readonly Buffer[]): ClusterKey | null {
  const hex = hexOfKeyFile(text)
  return hex === undefined ? null : new ClusterKey(Buffer.from(hex, 'hex'), formerSecrets)
}

/**
 * Makes the key unless it exists. Any number of processes may do this at once.
 * @returns whether this call has made it
 * @throws {StartError}
 */
export function makeClusterKey(directory: string, bytes: Buffer = randomBytes(KEY_BYTES)): boolean {
  const path = clusterKeyFile(directory)
  if (kept.has(directory) || existsSync(path)) return false
  const temporary = `${path}.${randomBytes(8).toString('hex')}`
  try {
    mkdirSync(directory, { recursive: true, mode: 0o755 })
    const text = `${JSON.stringify({ secret: bytes.toString('hex') })}\n`
    writeFileSync(temporary, text, { mode: 0o600, flag: 'wx', flush: true })
    placeOnce(temporary, path)
    markUnused(path)
    syncPathSync(directory)
    return true
  } catch (error) {
    if (existsSync(path)) return false
    throw unusable(directory, error)
  } finally {
    if (existsSync(temporary)) rmSync(temporary)
  }
}
