/**
 * Turns the files and variables of RabbitMQ's image into Compasso's variables, for a container. Each setting is
 * honoured or is named in a note. One that may restrict access stops the start. No message quotes a value.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { DefinitionsError, readDefinitionsFile } from '../amqp/listener/definitions/file.ts'
import { StartError } from '../platform/base/start-error.ts'
import { decodeText } from '../platform/text/decode.ts'

type Variables = Record<string, string | undefined>
type Setting = { value: string; where: string }

const HONOURED = new Map([
  ['default_user', 'RABBITMQ_DEFAULT_USER'],
  ['default_pass', 'RABBITMQ_DEFAULT_PASS'],
  ['default_vhost', 'RABBITMQ_DEFAULT_VHOST'],
  ['load_definitions', 'AMQP_DEFINITIONS'],
  ['management.load_definitions', 'AMQP_DEFINITIONS'],
  ['definitions.local.path', 'AMQP_DEFINITIONS'],
  ['consumer_timeout', 'AMQP_CONSUMER_TIMEOUT_MS'],
])
const READ_VARIABLES =
  /^RABBITMQ_(DEFAULT_(USER|PASS|VHOST)(_FILE)?|CONFIG_FILES?|(ADVANCED_CONFIG|CONF_ENV|ENABLED_PLUGINS)_FILE)$/
/** These keys and variables restrict access, unless they have such a value. */
const RESTRICTING: readonly [name: RegExp, harmless: RegExp][] = [
  [/^auth_backends\./, /^(rabbit_auth_backend_)?internal$/],
  [/^auth_mechanisms\./, /^(AMQ)?PLAIN$/],
  [/^(loopback_users\.|management\.disable_basic_auth)|fail_if_no_peer_cert$/i, /^false$/],
  [/^listeners\.tcp\./, /^((0\.0\.0\.0|::|\[::\]):)?\d+$/],
  [/^(management\.\w+\.ip|RABBITMQ_NODE_IP_ADDRESS)$/, /^(0\.0\.0\.0|::)$/],
  [/^default_permissions\./, /^\.\*$/],
  [/^default_user_tags\.administrator$/, /^true$/],
  [/^definitions\.import_backend$/, /local(_filesystem)?$/],
]
/** With these, a port takes only TLS. */
const TLS_ONLY = /^(listeners\.tcp|management\.(ssl\.port|listener\.ssl)|RABBITMQ_(MANAGEMENT_)?SSL_CERTFILE)$/
const PORT = /^(listeners\.|management\.\w+\.port$|RABBITMQ_NODE_PORT$)/
/** Erlang terms and shell scripts are not read, only searched for this. */
const ABOUT_ACCESS =
  /auth_(backends|mechanisms)|(ssl|tcp)_(listeners|options|config)|\blistener\b|default_(user|pass|permissions)|definitions|loopback_users(?![\s,"']*\[\s*\])|node_ip_address|config_file/i
/** scripts/container/bin/rabbitmq-plugins has the same list. */
const BUILT_IN_PLUGINS = /^rabbitmq_(management(_agent)?|web_dispatch|delayed_message_exchange)$/

/** Adds to `env`, whose own values win. @returns notes for the log  @throws an error with one line */
export function takeRabbitSettings(env: Variables, folder = '/etc/rabbitmq'): string[] {
  const notes: string[] = []
  const pathOf = (variable: string, name: string): string => env[`RABBITMQ_${variable}`] || join(folder, name)
  const main = pathOf('CONFIG_FILE', 'rabbitmq').replace(/\.conf(ig)?$/, '')
  const further = pathOf('CONFIG_FILES', 'conf.d').replace(/\/\*(\.conf)?$/, '')
  if (env.RABBITMQ_CONFIG_FILES && !existsSync(further)) throw new StartError('RABBITMQ_CONFIG_FILES names no folder')
  if (env.RABBITMQ_CONFIG_FILE && ![`${main}.conf`, `${main}.config`].some(existsSync))
    notes.push('RABBITMQ_CONFIG_FILE names no .conf file')
  const files = [`${main}.conf`, ...filesIn(further, '.conf')].filter(existsSync)
  const settings = new Map(files.flatMap((file) => readConf(file, env)))
  takeSecrets(env)
  notes.push(...honour(settings, env))

  for (const [name, value] of Object.entries(env))
    if (name.startsWith('RABBITMQ_') && value && !READ_VARIABLES.test(name))
      settings.set(name, { value, where: 'the environment' })
  for (const [name, setting] of settings) if (!HONOURED.has(name)) notes.push(ignore(name, setting, env))
  const unread = [pathOf('ADVANCED_CONFIG_FILE', 'advanced.config'), pathOf('CONF_ENV_FILE', 'rabbitmq-env.conf')]
  for (const file of [`${main}.config`, ...unread].filter(existsSync)) {
    requireNothingAboutAccess(file, read(file).replace(/^\s*[%#].*/gm, ''))
    notes.push(`${file} has no effect`)
  }
  for (const file of filesIn(folder, '.json'))
    if (file !== resolve(env.AMQP_DEFINITIONS ?? '')) notes.push(`${file} is not loaded; AMQP_DEFINITIONS can name it`)
  const plugins = pathOf('ENABLED_PLUGINS_FILE', 'enabled_plugins')
  for (const name of (existsSync(plugins) && read(plugins).replace(/%.*/g, '').match(/\w+/g)) || [])
    if (!BUILT_IN_PLUGINS.test(name)) notes.push(`${plugins}: Compasso does not have the plug-in ${name}`)
  return notes
}

const filesIn = (folder: string, ending: string): string[] =>
  (existsSync(folder) ? readdirSync(folder).sort() : []).flatMap((name) =>
    name.endsWith(ending) ? join(folder, name) : [],
  )

function read(file: string): string {
  try {
    return decodeText(readFileSync(file), file)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EISDIR') throw new StartError(`${file} is a folder; Docker mounts one in place of a missing file`)
    throw code === undefined ? error : new StartError(`${file} cannot be read (${code})`)
  }
}

/** As in RabbitMQ, `#` begins a comment outside single quotes, and `$(NAME)` stands for a variable. */
function readConf(file: string, env: Variables): [string, Setting][] {
  const lines = read(file).split(/\r\n?|\n/)
  return lines.flatMap((line, index): [string, Setting][] => {
    if (/^\s*(#|$)/.test(line)) return []
    const where = `${file}, line ${index + 1}`
    const [, key, quoted, plain] = /^\s*([\w.\\-]+)\s*=\s*(?:'([^']+)'\s*(?:#|$)|([^#\s][^#]*))/.exec(line) ?? []
    if (key === undefined) throw new StartError(`${where}: expected "key = value"`)
    const value = (quoted ?? plain!.trim()).replace(/\$\((\w+)\)/g, (_, name: string) => {
      if (!env[name] && HONOURED.has(key)) throw new StartError(`${where}: the variable ${name} is not set`)
      return env[name] ?? ''
    })
    return [[key.toLowerCase(), { value, where }]]
  })
}

function takeSecrets(env: Variables): void {
  for (const name of ['USER', 'PASS', 'VHOST'].map((part) => `RABBITMQ_DEFAULT_${part}`)) {
    const file = env[`${name}_FILE`]
    if (!file) continue
    if (env[name]) throw new StartError(`set only one of ${name} and ${name}_FILE`)
    env[name] = read(file).replace(/[\r\n]+$/, '')
    if (env[name].trim() === '') throw new StartError(`${name}_FILE: ${file} is empty`)
  }
}

function* honour(settings: ReadonlyMap<string, Setting>, env: Variables): Iterable<string> {
  const hasDefinitions = settings.has('load_definitions') || settings.has('definitions.local.path')
  for (const [key, { value, where }] of settings) {
    const name = HONOURED.get(key)
    if (name === undefined) continue
    if (hasDefinitions && /^default_(user|pass)$/.test(key))
      yield `${where}: as in RabbitMQ, ${key} has no effect, because definitions are loaded`
    else if (env[name] && env[name] !== value) yield `${where}: ${key} has no effect, because ${name} is set`
    else if (value.startsWith('encrypted:')) throw new StartError(`${where}: ${key} is encrypted; set ${name}`)
    else if (key !== 'consumer_timeout' || /^\d{1,9}$/.test(value)) env[name] = value
    else if (/^\d+$/.test(value)) yield `${where}: ${key} is above 11 days, so acks have no time limit`
    else throw new StartError(`${where}: ${key} must be a number of milliseconds`)
  }
}

/** @returns its note */
function ignore(name: string, { value, where }: Setting, env: Variables): string {
  if (name.endsWith('_ARGS')) requireNothingAboutAccess(name, value)
  if (TLS_ONLY.test(name) && value !== 'false' && !env.LISTENER_CERT_FILE)
    throw new StartError(`${where}: ${name} allows only TLS; set LISTENER_CERT_FILE and LISTENER_KEY_FILE`)
  const isMoot = name === 'loopback_users.guest' && !mayAdmitGuest(env)
  if (!isMoot && RESTRICTING.some(([names, harmless]) => names.test(name) && !harmless.test(value)))
    throw new StartError(
      `${where}: Compasso does not have ${name}, and ignoring it would open access; remove it to accept that`,
    )
  if (name.startsWith('cluster_formation.') && !env.PEERS)
    return `${where}: ${name} has no effect, so this container shares no queue with others; PEERS forms a cluster`
  return `${where}: ${name} has no effect${PORT.test(name) ? '; AMQP_PORT and AMQP_MANAGEMENT_PORT set the ports' : ''}`
}

/** Without any defined user, every name can log in. */
function mayAdmitGuest(env: Variables): boolean {
  const hasDefaultUser = env.RABBITMQ_DEFAULT_USER || env.RABBITMQ_DEFAULT_PASS
  const names: unknown[] = hasDefaultUser ? [env.RABBITMQ_DEFAULT_USER || 'guest'] : []
  try {
    const { users } = env.AMQP_DEFINITIONS ? readDefinitionsFile(env.AMQP_DEFINITIONS) : { users: [] }
    for (const user of Array.isArray(users) ? users : []) names.push(user?.name)
  } catch (error) {
    if (error instanceof DefinitionsError) return true
    throw error
  }
  return names.length === 0 || names.includes('guest')
}

function requireNothingAboutAccess(where: string, text: string): void {
  const [word] = ABOUT_ACCESS.exec(text) ?? []
  if (word !== undefined)
    throw new StartError(
      `${where} is not read, but sets ${word}, which may restrict access; move that to rabbitmq.conf`,
    )
}
