/**
 * Turns the files and variables of RabbitMQ's image into Compasso's variables, for a container. Each setting is
 * honoured or is named in a note. One whose loss would open access stops the start. No message quotes a secret.
 */
import { join, resolve } from 'node:path'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import { RABBITMQ_CONF } from '../../platform/config/rabbitmq-conf.ts'
import { addBitnamiKeys, takeBitnamiLogin } from './bitnami.ts'
import { hasDefaultUser, mayAdmitGuest } from './defined.ts'
import { COOKIE_ARGUMENT } from './erlang.ts'
import { DOCKER_MOUNTS_FOLDERS, filesMatching, isEmptyFolder, read } from './files.ts'
import { confForListener, hasPlainManagementPort } from './for-listener.ts'
import { KEYS } from './keys.ts'
import { readPlugins } from './plugins.ts'
import { takePrometheus } from './prometheus.ts'
import { type Note, readSettings, type Setting, type Settings } from './read.ts'
import type { Row } from './rows.ts'
import { VARIABLES } from './variables.ts'

/** Kubernetes gives every pod such variables for each service. */
const SERVICE_LINK = /_SERVICE_(HOST|PORT)|_PORT_\d+_TCP|^RABBITMQ_PORT$/
const OF_MANAGEMENT_TLS = /^management\.(listeners\.)?ssl\./
/** With these, RabbitMQ makes no default user. With `management.load_definitions`, it does. */
const REPLACING_DEFAULT_USER = ['load_definitions', 'definitions.local.path']

const rowOf = (name: string): Row | undefined =>
  (name.startsWith('RABBITMQ_') ? VARIABLES : KEYS).find((row) => row.matches(name))

/**
 * Adds to `env`, whose own values win.
 * @param given the container's variables, with those that are not for Compasso
 * @returns notes for the log, and the settings for `cluster.ts`
 * @throws an error with one line
 */
export function takeRabbitSettings(
  env: Environment,
  folder = '/etc/rabbitmq',
  given: Environment = {},
): { notes: string[]; settings: Settings } {
  const notes: string[] = []
  const note: Note = (text) => void notes.push(text)
  const settings = new Map(readSettings(env, given, folder, note))
  takeSecrets(env)
  const hasOwnLogin = hasDefaultUser(env)
  addBitnamiKeys(settings, env, note)
  skipMissingDefinitions(settings, env, note)
  for (const [key, setting] of settings) honour(key, setting, settings, env, note)
  takeBitnamiLogin(env, hasOwnLogin, note)
  const conf = confForListener(settings, env, note)
  const plugins = readPlugins(env, folder, note)
  if (plugins.includes('rabbitmq_message_deduplication')) conf.enablesDeduplication = true
  if (Object.keys(conf).length > 0) env[RABBITMQ_CONF] = JSON.stringify(conf)

  const variables = Object.entries(env).flatMap(([key, value]) =>
    key.startsWith('RABBITMQ_') && value && !SERVICE_LINK.test(key) ? { key, value, where: 'the environment' } : [],
  )
  for (const setting of [...settings.values(), ...variables]) {
    const text = isHonoured(setting, env) ? null : ignore(setting, settings, env)
    if (text !== null) note(text)
  }
  for (const file of filesMatching(join(folder, '*.json')))
    if (file !== resolve(env.AMQP_DEFINITIONS ?? '') && !isEmptyFolder(file))
      note(`${file} is not loaded; AMQP_DEFINITIONS can name it`)
  takePrometheus(settings, plugins, env, note)
  return { notes, settings }
}

function takeSecrets(env: Environment): void {
  for (const name of ['USER', 'PASS', 'VHOST'].map((part) => `RABBITMQ_DEFAULT_${part}`)) {
    const file = env[`${name}_FILE`]
    if (!file) continue
    if (env[name]) throw new StartError(`set only one of ${name} and ${name}_FILE`)
    env[name] = read(file).replace(/[\r\n]+$/, '')
    if (env[name].trim() === '') throw new StartError(`${name}_FILE: ${file} is empty`)
  }
}

/** Where RabbitMQ would be left without any user, `guest` must not get in. */
function skipMissingDefinitions(settings: Map<string, Setting>, env: Environment, note: Note): void {
  const hasUser = hasDefaultUser(env) || settings.has('default_user') || settings.has('default_pass')
  for (const [key, { value, where }] of settings) {
    if (env.AMQP_DEFINITIONS || rowOf(key)?.variable !== 'AMQP_DEFINITIONS' || !isEmptyFolder(value)) continue
    if (REPLACING_DEFAULT_USER.includes(key) && !hasUser)
      throw new StartError(`${where}: ${value} is an empty folder, so no user is defined; ${DOCKER_MOUNTS_FOLDERS}`)
    note(`${where}: no definitions are loaded, because ${value} is an empty folder; ${DOCKER_MOUNTS_FOLDERS}`)
    settings.delete(key)
  }
}

function honour(key: string, { value, where }: Setting, settings: Settings, env: Environment, note: Note): void {
  const name = rowOf(key)?.variable
  if (name === undefined) return
  if (/^default_(user|pass)$/.test(key) && REPLACING_DEFAULT_USER.some((one) => settings.has(one)))
    note(`${where}: as in RabbitMQ, ${key} has no effect, because definitions are loaded`)
  else if (env[name] && env[name] !== value) note(`${where}: ${key} has no effect, because ${name} is set`)
  else if (value === '') throw new StartError(`${where}: ${key} is empty`)
  else if (value.startsWith('encrypted:')) throw new StartError(`${where}: ${key} is encrypted; set ${name}`)
  else if (key !== 'consumer_timeout' || /^\d{1,9}$/.test(value)) env[name] = value
  else if (/^\d+$/.test(value)) note(`${where}: ${key} is above 11 days, so acks have no time limit`)
  else throw new StartError(`${where}: ${key} must be a number of milliseconds`)
}

/** Whoever honours a setting also says if that fails. */
function isHonoured({ key, value }: Setting, env: Environment): boolean {
  const row = rowOf(key)
  if (/^(management\.)?listeners\.tcp\./.test(key)) return row?.unless?.test(value) === true
  if (/^management\.(ssl\.port$|listeners\.ssl\.)/.test(key)) return Boolean(env.LISTENER_CERT_FILE)
  return key === COOKIE_ARGUMENT || row?.sort === 'honoured'
}

/**
 * @returns its note; null if `for-listener.ts` has one
 * @throws {StartError} if it is refused
 */
function ignore({ key, value, where }: Setting, settings: Settings, env: Environment): string | null {
  const row = rowOf(key)
  const ignored = `${where}: ${key} has no effect`
  const because = (text: string): string => `${ignored}. ${text.replaceAll('`', '')}`
  if (row === undefined || row.sort === 'harmless' || row.unless?.test(value)) return ignored
  if (row.needsTls && env.LISTENER_CERT_FILE) return ignored
  // The port with TLS stays closed, and RabbitMQ opens the plain one too.
  if (OF_MANAGEMENT_TLS.test(key) && !env.LISTENER_CERT_FILE && hasPlainManagementPort(settings))
    return row.needsTls ? null : ignored
  const hasAlternative = [...settings].some(
    ([name, one]) => row.alternatives?.test(name) && row.unless?.test(one.value),
  )
  if (row.sort === 'lacking' || hasAlternative) return because(row.text)
  if (row.needsTls)
    throw new StartError(`${where}: ${key} allows only TLS; set LISTENER_CERT_FILE and LISTENER_KEY_FILE`)
  if (key === 'loopback_users.guest' && !mayAdmitGuest(env))
    return `${where}: because of ${key}, a user called guest cannot log in, not even from loopback`
  throw new StartError(
    `${where}: Compasso does not have ${key}, and ignoring it would open access; remove it to accept that`,
  )
}
