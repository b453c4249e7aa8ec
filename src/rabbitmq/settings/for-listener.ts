/**
 * The honoured keys that have no variable of their own. A value that cannot be honoured is named in a note, unless
 * ignoring it would open access.
 */
import { readPattern } from '../../amqp/listener/access/patterns.ts'
import { LISTENER_LIMITS } from '../../amqp/listener/limits.ts'
import { Refusal } from '../../amqp/listener/wire/refusal.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import type { RabbitConf } from '../../platform/config/rabbitmq-conf.ts'
import { definedUsers, hasDefaultUser } from './defined.ts'
import type { Note, Setting, Settings } from './read.ts'
import { PORT_ON_EVERY_ADDRESS } from './rows.ts'
import { seededEntries } from './seeds.ts'

const MAX_HEARTBEAT_SECONDS = 65_535
const MAX_PORT = 65_535
const PORTS = [
  { scheme: 'amqp', variable: 'AMQP_PORT', usual: 5672, plain: /^listeners\.tcp\./, secure: /^listeners\.ssl\./ },
  {
    scheme: 'http',
    variable: 'AMQP_MANAGEMENT_PORT',
    usual: 15672,
    plain: /^management\.((tcp|listener)\.port$|listeners\.tcp\.)/,
    secure: /^management\.((ssl|listener)\.port$|listeners\.ssl\.)/,
  },
] as const

/** @throws {StartError} */
export function confForListener(settings: Settings, env: Environment, note: Note): RabbitConf {
  const conf: RabbitConf = { ...rightsOfDefaultUser(settings, env), ...seededEntries(settings, env, note) }
  const whole = (key: string, least: number, most: number): number | undefined => {
    const { value, where } = settings.get(key) ?? {}
    if (value === undefined) return undefined
    if (/^\d+$/.test(value) && Number(value) >= least && Number(value) <= most) return Number(value)
    note(`${where}: ${key} has no effect, because it is not a whole number from ${least} to ${most}`)
    return undefined
  }
  const heartbeatSeconds = whole('heartbeat', 0, MAX_HEARTBEAT_SECONDS)
  if (heartbeatSeconds !== undefined) conf.heartbeatSeconds = heartbeatSeconds
  const bodyBytes = whole('max_message_size', 1, LISTENER_LIMITS.bodyBytes)
  if (bodyBytes !== undefined) conf.bodyBytes = bodyBytes

  if ((settings.get('loopback_users.guest')?.value ?? 'false') !== 'false') conf.refusesGuest = true

  const ports = furtherPorts(settings, env, note)
  if (ports.length > 0) conf.ports = ports

  const type = settings.get('default_queue_type')
  const name = type?.value.replace(/^rabbit_|_queue$/g, '')
  if (name === 'quorum') conf.prefersQuorum = true
  else if (type !== undefined && name !== 'classic')
    note(`${type.where}: default_queue_type has no effect, because it is neither classic nor quorum`)
  return conf
}

/** Beside a port with TLS, RabbitMQ opens a plain one only if the settings name it. */
export const hasPlainManagementPort = (settings: Settings): boolean =>
  settings.get('management.listener.ssl')?.value !== 'true' &&
  [...settings.keys()].some((key) => PORTS[1].plain.test(key))

/** All ports have TLS or none, so those of the other kind stay closed. */
function furtherPorts(settings: Settings, env: Environment, note: Note): NonNullable<RabbitConf['ports']> {
  const given = new Map(settings)
  // Kubernetes sets this variable to a URL for a service called rabbitmq-node.
  if (/^\d+$/.test(env.RABBITMQ_NODE_PORT ?? ''))
    given.set('listeners.tcp.', { key: 'RABBITMQ_NODE_PORT', value: env.RABBITMQ_NODE_PORT!, where: 'the environment' })
  const ports = new Map<number, 'amqp' | 'http'>()
  for (const [name, { key, value, where }] of given) {
    const kind = PORTS.find(({ plain, secure }) => plain.test(name) || secure.test(name))
    const port = Number(PORT_ON_EVERY_ADDRESS.exec(value)?.[1])
    if (kind === undefined || port === Number(env[kind.variable] || kind.usual)) continue
    const isOnlyTls = kind.scheme === 'amqp' ? settings.has('listeners.tcp') : !hasPlainManagementPort(settings)
    if (isOnlyTls && kind.secure.test(name) && Number.isNaN(port))
      throw new StartError(`${where}: ${key} names one address, but a port listens on all; remove it to accept that`)
    const skip = (why: string): void => note(`${where}: ${key} has no effect, because ${why}`)
    if (env[kind.variable]) skip(`${kind.variable} is set`)
    else if (!(port >= 1 && port <= MAX_PORT)) skip('it is not a port on every address')
    else if ((env.LISTENER_CERT_FILE ? kind.secure : kind.plain).test(name)) ports.set(port, kind.scheme)
    else skip(env.LISTENER_CERT_FILE ? 'every port takes only TLS' : 'there is no TLS without LISTENER_CERT_FILE')
  }
  return [...ports].map(([port, scheme]) => [scheme, port])
}

function rightsOfDefaultUser(settings: Settings, env: Environment): Pick<RabbitConf, 'tags' | 'permissions'> {
  const below = (prefix: string): Setting[] =>
    [...settings].flatMap(([key, one]) => (key.startsWith(prefix) ? one : []))
  const lastPart = ({ key }: Setting): string => key.slice(key.indexOf('.') + 1)
  const given = below('default_user_tags.')
  const tags = given.filter(({ value }) => value === 'true').map(lastPart)
  const narrow = below('default_permissions.').filter(({ value }) => value !== '.*')
  const [restricting] = [...narrow, ...given.filter((one) => lastPart(one) === 'administrator' && one.value !== 'true')]
  if (restricting !== undefined && definedUsers(env).length === 0)
    throw new StartError(`${restricting.where}: ${restricting.key} needs default_user, or guest would have all rights`)
  if (!hasDefaultUser(env)) return {}
  for (const setting of narrow) requirePattern(setting)
  const permissions = Object.fromEntries(narrow.map((one) => [lastPart(one), one.value]))
  return { ...(given.length > 0 && { tags }), ...(narrow.length > 0 && { permissions }) }
}

function requirePattern({ key, value, where }: Setting): void {
  try {
    readPattern(value)
  } catch (error) {
    throw error instanceof Refusal ? new StartError(`${where}: ${key}: ${error.why}`) : error
  }
}
