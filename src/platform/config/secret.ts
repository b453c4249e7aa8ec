/** Makes the cluster's key from CLUSTER_SECRET or CLUSTER_SECRET_FILE. No error shows any part of the secret. */
import { scryptSync } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import { hexOfKeyFile } from '../keys/cluster-key.ts'
import { KEY_BYTES } from '../keys/pair.ts'
import { readText, TextError } from '../text/decode.ts'
import { type Config, ConfigError } from './config.ts'

const MIN_LENGTH = 32
const MIN_DISTINCT = 8
const MAX_FILE_BYTES = 4096
/** Clusters depend on these, so they never change. */
const SALT = 'compasso cluster secret'
const COST = { N: 16_384, r: 8, p: 1 }

export const MAKE_SECRET = 'openssl rand -hex 32'

/**
 * A secret of 64 hexadecimal digits is the key itself, so that the key of any cluster can be given as a secret.
 * @returns null if no secret is set
 * @throws {ConfigError}
 */
export function keyOfSecret({ secret }: Pick<Config, 'secret'>): Buffer | null {
  if (secret === null) return null
  const source = 'file' in secret ? `the secret in ${secret.file}` : 'CLUSTER_SECRET'
  const given = 'file' in secret ? readSecret(secret.file) : secret.read()
  // base64 breaks long lines, and each system ends them in its own way.
  const text = hexOfKeyFile(given) ?? given.replaceAll(/\s/g, '').normalize()
  const mistake = /^[0-9a-f]+$/i.test(text) ? null : mistakeIn(given.trim())
  if (mistake !== null) throw new ConfigError(`${source} ${mistake}`)
  if (text.length < MIN_LENGTH || new Set(text).size < MIN_DISTINCT)
    throw new ConfigError(`${source} is too weak: it needs ${MIN_LENGTH} random characters, as from ${MAKE_SECRET}`)
  return /^[0-9a-f]{64}$/i.test(text) ? Buffer.from(text, 'hex') : scryptSync(text, SALT, KEY_BYTES, COST)
}

/** Any long text gives a key, so these would quietly give another one, or one that can be guessed. */
function mistakeIn(given: string): string | null {
  if (given === '') return `is empty; make one with ${MAKE_SECRET}`
  if (existsSync(given)) return 'is a path; give the path of the secret in CLUSTER_SECRET_FILE'
  if (/^(\$\(.*\)|\$\{.*\}|\{\{.*\}\})$/.test(given)) return 'is a command or a placeholder that nothing has replaced'
  if (/^(# |\/\/ |```|CLUSTER_SECRET=)|["'][0-9a-f]{64}["']/im.test(given))
    return 'has quotes, a comment or other text around it; give only the secret, or an unchanged cluster.json'
  return null
}

function readSecret(file: string): string {
  let why = `${file} is not a file of at most ${MAX_FILE_BYTES} bytes`
  try {
    const stats = statSync(file)
    if (stats.isFile() && stats.size <= MAX_FILE_BYTES) return readText(file)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (error instanceof TextError) why = `${file} is not text; write the secret with ${MAKE_SECRET}`
    else why = code === 'ENOENT' ? `${file} does not exist` : `${file} cannot be read by this user (${code})`
  }
  throw new ConfigError(`CLUSTER_SECRET_FILE: ${why}`)
}
