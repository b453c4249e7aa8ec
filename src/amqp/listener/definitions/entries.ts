/** What each entry of a definitions file means. A reader throws a `Refusal` for what would not be honoured. */

import { type Data, isMap } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { EVENTS_EXCHANGE } from '../../../protocol/forwarding.ts'
import { RPC_QUEUE } from '../../services/rpc-handler.ts'
import { type Pattern, readPattern } from '../access/patterns.ts'
import { HASH_BYTES, hashOf, type PasswordHash, Permissions, type User } from '../access/users.ts'
import { checkDeduplication, type Subject } from '../arguments.ts'
import { keepIgnored } from '../ignored-arguments.ts'
import { isQuorum, readSettings } from '../queues/settings.ts'
import type { Binding } from '../routing/exchange.ts'
import { BUILT_IN_TYPES } from '../routing/exchanges.ts'
import { conditionOf, readBindingArguments } from '../routing/headers.ts'
import { checkExchangeType, readExchange } from '../routing/settings.ts'
import { ROOT } from '../saved.ts'
import { describeIgnored, ignoredIn } from '../unknown-arguments.ts'
import { fieldOf } from '../wire/from-json.ts'
import { refuse } from '../wire/refusal.ts'
import { type Definitions, emptyVhost, type VhostDefinition } from './definitions.ts'
import { readPolicy } from './policy-keys.ts'
import { type Entry, isEmpty, OPERATOR_POLICY, type Section } from './schemas.ts'
import { readTags } from './stored/items.ts'

export type Context = Pick<Definitions, 'users' | 'vhosts' | 'version' | 'prefersQuorum' | 'enablesDeduplication'> & {
  /** The entry's virtual host. */
  vhost: string
  /** Whether the file has this entry for that virtual host, but with a problem. */
  isRefused(section: 'queues' | 'exchanges', name: string): boolean
  note(text: string): void
  /** Reports a refusal, and goes on. */
  attempt(work: () => void): void
}

const TAGS = ['administrator', 'monitoring', 'policymaker', 'management', 'impersonator', 'protected']

const reject = (why: string): never => refuse('PRECONDITION_FAILED', why)

const hostOf = ({ vhosts, vhost }: Context): VhostDefinition =>
  vhosts.get(vhost) ?? reject('its virtual host is not among "vhosts"')

const userOf = ({ users }: Context, name: string): User => users.get(name) ?? reject('its user is not among "users"')

/** An empty pattern allows no name. */
const readPermission = (source: string): Pattern => readPattern(source || '^$')

function noteUnused({ note }: Context, what: string, names: readonly string[], used: readonly string[] = []): void {
  for (const name of names) if (!used.includes(name)) note(`the ${what} ${quote(name)} has no effect`)
}

function noteIgnored({ note }: Context, subject: Subject, given: Data, type?: string): void {
  for (const name of ignoredIn(subject, given, type)) note(describeIgnored(subject, name, type))
}

function addPolicy(entry: Entry<'policies'>, context: Context, isOperators = false): void {
  if (entry['apply-to'] === 'streams') context.note('it has no effect, because Compasso has no streams')
  else hostOf(context).policies.push(readPolicy(entry, isOperators, context))
}

/** A negative number means that there is no limit. */
function checkNoLimits(limits: unknown): void {
  if (isEmpty(limits) || (isMap(limits) && Object.values(limits).every((most) => typeof most === 'number' && most < 0)))
    return
  reject('limits: Compasso has no limits for single users or virtual hosts')
}

function readHash({ password, password_hash: text, hashing_algorithm: named }: Entry<'users'>): PasswordHash | null {
  if (password && text) reject('it has both "password" and "password_hash"')
  if (!text) return password ? hashOf(password) : null
  const [bytes, known] = [Buffer.from(text, 'base64'), Object.keys(HASH_BYTES)]
  const algorithm =
    named?.toLowerCase().replace('rabbit_password_hashing_', '') ??
    known.find((one) => HASH_BYTES[one] === bytes.length) ??
    'sha256'
  if (!known.includes(algorithm))
    reject(
      `Compasso does not support the hashing_algorithm ${quote(named)}; use SHA-256, SHA-512 or a plain "password"`,
    )
  if (bytes.length === HASH_BYTES[algorithm]) return { algorithm, bytes }
  return reject(`password_hash is not a salted ${algorithm} hash in Base64; put a plain password into "password"`)
}

const builtInType = ({ vhost }: Context, exchange: string): string | undefined =>
  vhost === ROOT && exchange === EVENTS_EXCHANGE ? 'topic' : BUILT_IN_TYPES.get(exchange)

/** In the order in which the sections depend on each other. */
export const READERS: { [Name in Section]: (entry: Entry<Name>, context: Context) => void } = {
  vhosts({ name, limits, metadata: { default_queue_type: inner, ...rest }, default_queue_type: outer }, context) {
    const type = String(inner ?? outer)
    const prefersQuorum = type === 'quorum' || (type !== 'classic' && context.prefersQuorum === true)
    context.vhosts.set(name, { ...emptyVhost(), prefersQuorum })
    context.attempt(() => checkNoLimits(limits))
    const filled = Object.keys(rest).filter((field) => !isEmpty(rest[field]))
    noteUnused(context, 'metadata', filled)
    if (!['classic', 'quorum', 'undefined', 'null'].includes(type))
      reject(`Compasso does not support the default_queue_type ${quote(type)}`)
  },

  users(entry, context) {
    const tags = readTags(entry.tags)
    const user: User = { name: entry.name, hash: null, tags, permissions: new Map(), isUnlimited: false }
    if (context.users.has(user.name)) context.note('it replaces the user of RABBITMQ_DEFAULT_USER and its password')
    context.users.set(user.name, user)
    context.attempt(() => checkNoLimits(entry.limits))
    user.hash = readHash(entry)
    if (user.hash === null) context.note('it has no password, and cannot log in')
    noteUnused(context, 'tag', tags, TAGS)
  },

  permissions({ user, vhost, configure, write, read }, context) {
    hostOf(context)
    const patterns = { configure: readPermission(configure), write: readPermission(write), read: readPermission(read) }
    userOf(context, user).permissions.set(vhost, new Permissions(user, vhost, patterns))
  },

  topic_permissions({ user, vhost, exchange, write, read }, context) {
    hostOf(context)
    const literal = (variable: string): string =>
      (variable === '{vhost}' ? vhost : user).replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
    const expanded = (source: string): Pattern => readPermission(source.replace(/\{(username|vhost)\}/g, literal))
    const permissions = userOf(context, user).permissions.get(vhost)
    if (permissions === undefined) context.note('it has no effect, because the user cannot open that virtual host')
    else permissions.topics.set(exchange, { write: expanded(write), read: expanded(read) })
  },

  policies: addPolicy,

  exchanges(entry, context) {
    const { name } = entry
    if (name === '' || name.startsWith('amq.') || builtInType(context, name) !== undefined)
      return context.note('it has no effect, because its name is reserved')
    checkExchangeType(entry.type)
    const kept = keepIgnored('exchange', entry.arguments, entry.type)
    hostOf(context).exchanges.set(name, { ...readExchange({ ...entry, autoDelete: entry.auto_delete }), ...kept })
    noteIgnored(context, 'exchange', entry.arguments, entry.type)
  },

  queues({ name, type, durable, auto_delete: autoDelete, arguments: given }, context) {
    if (name.startsWith('amq.') || name === RPC_QUEUE)
      return context.note('it has no effect, because its name is reserved')
    const host = hostOf(context)
    const field = type?.replace(/^rabbit_|_queue$/g, '')
    // RabbitMQ makes no quorum queue for the field alone, so the clients of such a queue declare a classic one.
    const kind = given['x-queue-type'] ?? (field === 'quorum' ? undefined : field)
    // The type comes first, so that a stream is refused as one, and not for one of its arguments.
    const typed = kind === undefined ? given : { 'x-queue-type': kind, ...given }
    const settings = readSettings({ durable, exclusive: false, autoDelete, arguments: typed }, host.prefersQuorum)
    checkDeduplication(given, context)
    host.queues.set(name, { ...settings, ...keepIgnored('queue', given) })
    if (field === 'quorum' && !isQuorum(settings))
      context.note('the field "type" has no effect; a quorum queue needs the argument x-queue-type')
    noteIgnored(context, 'queue', given)
  },

  bindings({ source, destination, destination_type: to, routing_key: key, arguments: given }, context) {
    const host = hostOf(context)
    const typeOf = (name: string): string | undefined => host.exchanges.get(name)?.type ?? builtInType(context, name)
    if (source === '' && key === destination) return context.note('it has no effect, because every queue has it')
    if (source === '') reject('the default exchange takes no bindings')
    if (source.startsWith('amq.') && typeOf(source) === undefined) reject('Compasso does not have that exchange')
    const binding: Binding = { source, to, destination, key, ...readBindingArguments(given, fieldOf(given).bytes) }
    if (typeOf(source) === 'headers') conditionOf(binding)
    host.bindings.push(binding)
    if (typeOf(source) !== undefined) noteIgnored(context, 'binding', given, typeOf(source))
    const hasExchange = (name: string): boolean => typeOf(name) !== undefined || context.isRefused('exchanges', name)
    const hasQueue = (name: string): boolean => host.queues.has(name) || context.isRefused('queues', name)
    const hasDestination = (to === 'queue' ? hasQueue : hasExchange)(destination)
    if (!hasExchange(source) || !hasDestination)
      context.note(
        `the file lacks its ${hasDestination ? 'source' : 'destination'}, so the cluster must have that already`,
      )
  },

  parameters({ component, name, value }, context) {
    if (component !== 'operator_policy') reject(`Compasso does not support ${quote(component)}`)
    const { data, error } = OPERATOR_POLICY.safeParse(value)
    for (const { path, message } of error?.issues ?? []) reject(['value', ...path, message].join(': '))
    if (data !== undefined) addPolicy({ ...data, name }, context, true)
  },

  global_parameters: (_, { note }) => note('it has no effect'),
}
