/**
 * Turns the variables of Bitnami's image into RabbitMQ's own settings. scripts/container/bitnami.mjs has its folders.
 *
 * Applications use the name `RABBITMQ_PASSWORD` too. So in a service that is not recognised as Bitnami's, it has no
 * effect if the files have a default user, a script starts the node, the login is `guest`/`guest`, or the name is in
 * `RABBITMQ_USER`.
 */

import { existsSync } from 'node:fs'
import { hasUsersIn } from '../../amqp/listener/definitions/file.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import { hasDefaultUser } from './defined.ts'
import { isFolder, read } from './files.ts'
import type { Note, Setting } from './read.ts'

const DEFAULT_DEFINITIONS = '/app/load_definition.json'
const KEYS_OF = {
  RABBITMQ_NODE_PORT_NUMBER: 'listeners.tcp.default',
  RABBITMQ_MANAGEMENT_PORT_NUMBER: 'management.tcp.port',
  RABBITMQ_MANAGER_PORT_NUMBER: 'management.tcp.port',
}

/** As in that image, they only stand in for what the files do not say. */
export function addBitnamiKeys(settings: Map<string, Setting>, env: Environment, note: Note): void {
  const add = (key: string, value: string | undefined, where: string): void => {
    if (value && !settings.has(key)) settings.set(key, { key, value, where })
  }
  for (const [name, key] of Object.entries(KEYS_OF)) add(key, env[name], name)
  if (!/^(yes|true|1)$/i.test(env.RABBITMQ_LOAD_DEFINITIONS ?? '') || env.AMQP_DEFINITIONS) return
  if (['definitions.local.path', 'management.load_definitions'].some((key) => settings.has(key))) return
  const file = env.RABBITMQ_DEFINITIONS_FILE || DEFAULT_DEFINITIONS
  if (existsSync(file) && !isFolder(file)) add('load_definitions', file, 'RABBITMQ_LOAD_DEFINITIONS')
  else if (!settings.has('load_definitions'))
    note(`RABBITMQ_LOAD_DEFINITIONS has no effect, because ${file} is no file`)
}

/**
 * Call it when `env` has what the files say. Without a password it defines nobody, so a start that has lost its
 * password does not get the default one.
 * @param hasOwnLogin whether the service itself has set RABBITMQ_DEFAULT_USER or RABBITMQ_DEFAULT_PASS
 * @throws {StartError} if a file of a secret cannot be used
 */
export function takeBitnamiLogin(env: Environment, hasOwnLogin: boolean, note: Note): void {
  const isEvident = Boolean(env.BITNAMI_APP_NAME)
  if (isEvident && !hasOwnLogin) takeVhost(env)
  const given = ['RABBITMQ_PASSWORD', 'RABBITMQ_PASSWORD_FILE'].find((name) => env[name])
  if (given === undefined) return
  const why =
    (hasOwnLogin && 'RABBITMQ_DEFAULT_USER or RABBITMQ_DEFAULT_PASS is set') ||
    (env.AMQP_DEFINITIONS && hasUsersIn(env.AMQP_DEFINITIONS) && 'the definitions have users') ||
    (!isEvident && whyOfApplication(env))
  if (why) return note(`${given} has no effect, because ${why}`)
  env.RABBITMQ_DEFAULT_USER = valueOrFile(env, 'RABBITMQ_USERNAME') || env.RABBITMQ_DEFAULT_USER || 'user'
  env.RABBITMQ_DEFAULT_PASS = valueOrFile(env, 'RABBITMQ_PASSWORD')
  takeVhost(env)
}

function takeVhost(env: Environment): void {
  const vhost = valueOrFile(env, 'RABBITMQ_VHOST')
  if (vhost) env.RABBITMQ_DEFAULT_VHOST ||= vhost
}

/** Applications have variables of these names too, and RabbitMQ's own image ignores them. */
function whyOfApplication(env: Environment): string | false {
  if (hasDefaultUser(env)) return 'the settings have a default user'
  if (env.COMPASSO_STARTED_BY_SCRIPT) return "the container's own command may add that user"
  if (env.RABBITMQ_PASSWORD === 'guest' && (env.RABBITMQ_USERNAME || 'guest') === 'guest') return 'it is the default'
  const remedy = 'set RABBITMQ_DEFAULT_USER and RABBITMQ_DEFAULT_PASS'
  const hasName = env.RABBITMQ_USERNAME || env.RABBITMQ_USERNAME_FILE
  if (env.RABBITMQ_USER && !hasName) return `RABBITMQ_USER is the variable of an application; ${remedy}`
  return false
}

function valueOrFile(env: Environment, name: string): string | undefined {
  const file = env[`${name}_FILE`]
  if (!file) return env[name]
  const value = read(file).replace(/[\r\n]+$/, '')
  if (value.trim() === '') throw new StartError(`${name}_FILE: ${file} is empty`)
  return value
}
