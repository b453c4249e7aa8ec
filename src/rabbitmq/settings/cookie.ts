/** Makes a cluster's secret from the Erlang cookie. */
import { scryptSync } from 'node:crypto'
import { accessSync, constants, statSync } from 'node:fs'
import type { Environment } from '../../platform/config/config.ts'
import { KEY_BYTES } from '../../platform/keys/pair.ts'
import { COOKIE_ARGUMENT } from './erlang.ts'
import { read } from './files.ts'
import type { Settings } from './read.ts'

/** Clusters depend on these, so they never change. */
const SALT = 'compasso erlang cookie'
const COST = { N: 16_384, r: 8, p: 1 }
/** Erlang's own cookies have 20 random letters. */
const LEAST = { length: 20, distinct: 8 }
/** The usual words of placeholders, and two cookies that many tutorials have. */
const WELL_KNOWN = /secret|cookie|rabbit|SWQOKODSQALRPCLNMEQG|WIWVHCDTCIUAWANLMQAW/i

export const COOKIE_VARIABLES = ['RABBITMQ_ERLANG_COOKIE', 'RABBITMQ_ERL_COOKIE']
/** In the home folders of the official image and of Bitnami's. */
export const COOKIE_FILES = ['/var/lib/rabbitmq/.erlang.cookie', '/opt/bitnami/rabbitmq/.rabbitmq/.erlang.cookie']

/** The files come last, because each volume that RabbitMQ has used has one, perhaps with another cookie. */
export function findCookie(settings: Settings, env: Environment, files: readonly string[]): string | undefined {
  const given = [settings.get(COOKIE_ARGUMENT)?.value, ...COOKIE_VARIABLES.map((name) => env[name])].find(Boolean)
  if (given !== undefined) return given.trim() || undefined
  const named = COOKIE_VARIABLES.map((name) => env[`${name}_FILE`]).find(Boolean)
  const file = named ?? files.find(isReadableFile)
  return (file && read(file).trim()) || undefined
}

function isReadableFile(path: string): boolean {
  try {
    accessSync(path, constants.R_OK)
    return statSync(path).isFile()
  } catch {
    return false
  }
}

export const isWeak = (cookie: string): boolean =>
  cookie.length < LEAST.length || new Set(cookie).size < LEAST.distinct || WELL_KNOWN.test(cookie)

/** In the form of CLUSTER_SECRET that is the key itself. */
export const secretOfCookie = (cookie: string): string => scryptSync(cookie, SALT, KEY_BYTES, COST).toString('hex')
