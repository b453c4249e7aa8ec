/** Reads the JSON of a definitions file. Every part of it is honoured, or is named in a problem or in a note. */

import { isDeepStrictEqual } from 'node:util'
import type { AmqpDefaults } from '../../../platform/config/config.ts'
import { closest } from '../../../protocol/closest.ts'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { isUnknownVersion, NEWEST_VERSION, readRabbitVersion } from '../../../protocol/rabbitmq-version.ts'
import { EVERYTHING, readPattern } from '../access/patterns.ts'
import { hashOf, Permissions, type User } from '../access/users.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { isReplicated } from '../queues/settings.ts'
import { ROOT } from '../saved.ts'
import { nextSlice, noteWork } from '../slices.ts'
import { Refusal } from '../wire/refusal.ts'
import { type Definitions, emptyVhost } from './definitions.ts'
import { type Context, READERS } from './entries.ts'
import { IDENTITY, isEmpty, OPERATOR_POLICY, SCHEMAS, type Section } from './schemas.ts'
import { bareVhost, type Item, isStoredSection, metadataOf, type StoredSection } from './stored/items.ts'

const SECTIONS = Object.keys(READERS) as Section[]
/** These say what has written the file. */
const ABOUT_THE_EXPORT = /^(rabbit(mq)?_(version|definition_format)|product_(name|version)|original_\w+|explanation)$/

/** A file of 32 MiB can have millions, which would fill the memory. */
const MOST_PROBLEMS = 1000
/** The items of the variables come first: a virtual host, a user and its permissions. */
const MOST_OF_VARIABLES = 3
const STEPS_PER_ENTRY = 20

export function parseDefinitions(file: Data, defaults: AmqpDefaults = {}): Definitions {
  for (const steps = parseInSteps(file, defaults); ;) {
    const { done, value } = steps.next()
    if (done) return value
  }
}

/** For a running listener, which must do other work meanwhile (D40). */
export async function parseInSlices(file: Data, defaults: AmqpDefaults = {}): Promise<Definitions> {
  for (const steps = parseInSteps(file, defaults); ;) {
    const { done, value } = steps.next()
    if (done) return value
    noteWork(STEPS_PER_ENTRY)
    const turn = nextSlice()
    if (turn !== null) await turn
  }
}

/** It pauses before each entry. */
function* parseInSteps(file: Data, defaults: AmqpDefaults): Generator<void, Definitions> {
  const [all, refused] = [fromVariables(defaults), new Set<string>()]
  all.version = defaults.version ?? readVersion(all, file)
  for (const name of Object.keys(file))
    if (!ABOUT_THE_EXPORT.test(name)) reportUnknown(all, 'the file', name, file[name], SECTIONS)
  const further: Partial<Record<Section, Data[]>> = defaults.conf?.entries ?? {}
  for (const section of SECTIONS) {
    const list = isEmpty(file[section]) ? [] : file[section]
    if (Array.isArray(list))
      yield* readSection(all, section, [...list, ...(further[section] ?? [])], defaults.vhost ?? ROOT, refused)
    else all.problems.push(`"${section}" must be a list`)
  }
  if (all.problems.length >= MOST_PROBLEMS) all.problems.push(`the check has stopped after ${MOST_PROBLEMS} problems`)
  for (const user of all.users.values()) {
    user.isUnlimited = isUnlimited(user, all)
    if (user.permissions.size === 0) all.notes.push(`the user ${quote(user.name)} may open no virtual host`)
  }
  checkCounts(all)
  return { ...all, notes: [...new Set(all.notes)] }
}

/** As in RabbitMQ, `guest` stands in for a missing name or password, and the user may open only its own virtual host. */
function fromVariables({ user, password, vhost = ROOT, conf = {} }: AmqpDefaults): Definitions {
  const { prefersQuorum = false, enablesDeduplication = false, tags = ['administrator'] } = conf
  const vhosts = new Map([ROOT, vhost].map((name) => [name, { ...emptyVhost(), prefersQuorum }]))
  const all: Definitions = {
    users: new Map(),
    vhosts,
    prefersQuorum,
    enablesDeduplication,
    items: [],
    problems: [],
    notes: [],
  }
  if (vhost !== ROOT) all.items.push({ ...bareVhost(vhost), source: 'variables' })
  if ((user ?? password) === undefined) return all
  const name = user ?? 'guest'
  const { configure = '.*', write = '.*', read = '.*' } = conf.permissions ?? {}
  const patterns = { configure: readPattern(configure), write: readPattern(write), read: readPattern(read) }
  const permissions = new Map([[vhost, new Permissions(name, vhost, patterns)]])
  all.users.set(name, {
    name,
    hash: hashOf(password ?? 'guest'),
    tags,
    permissions,
    isUnlimited: false,
  })
  const ofUser = itemOf(all, 'users', { name, password: password ?? 'guest' })
  all.items.push(
    { ...ofUser, source: 'variables' },
    { section: 'permissions', entry: { user: name, vhost, configure, write, read }, source: 'variables' },
  )
  return all
}

/** @param entry one that its reader has taken  @param fields the same, with those that its schema lacks */
function itemOf({ users }: Definitions, section: StoredSection, entry: Data, fields: Data = entry): Item {
  const { name, password } = entry
  if (section === 'vhosts') return { section, entry: { name, metadata: metadataOf(fields) } }
  if (section === 'parameters') return { section, entry: { ...entry, value: OPERATOR_POLICY.parse(entry.value) } }
  if (section !== 'users') return { section, entry }
  const { tags, hash } = users.get(name as string)!
  return { section, entry: { name, tags }, ...(hash && { hash }), ...(password ? { password: `${password}` } : {}) }
}

/** A user of the file replaces that of the variables, with its permissions. */
function addItem(all: Definitions, section: StoredSection, index: number, entry: Data, fields: Data): void {
  const isPolicy = section === 'policies' || section === 'parameters'
  const isReplaced = (item: Item): boolean => item.source === 'variables' && item.entry.user === entry.name
  const replaced = section === 'users' ? all.items.slice(0, MOST_OF_VARIABLES).findIndex(isReplaced) : -1
  if (replaced !== -1) all.items.splice(replaced, 1)
  all.items.push({ ...itemOf(all, section, entry, fields), source: 'file', ...(isPolicy && { place: index }) })
}

function readVersion({ notes }: Definitions, file: Data): string | undefined {
  const given = file.rabbitmq_version || file.rabbit_version
  if (!given) return undefined
  const version = typeof given === 'object' ? undefined : readRabbitVersion(String(given))
  if (version === undefined) notes.push('the version of RabbitMQ cannot be read; set AMQP_RABBITMQ_VERSION')
  if (version === undefined || !isUnknownVersion(version)) return version
  notes.push(`Compasso does not know RabbitMQ ${version}, and follows ${NEWEST_VERSION}`)
  return NEWEST_VERSION
}

function* readSection(
  all: Definitions,
  section: Section,
  list: readonly unknown[],
  defaultVhost: string,
  refused: Set<string>,
): Generator<void> {
  const [schema, seen] = [SCHEMAS[section], new Map<string, unknown>()]
  for (const [index, given] of list.entries()) {
    if (all.problems.length >= MOST_PROBLEMS) return
    yield
    const fields = isMap(given) ? given : {}
    const names = IDENTITY.flatMap((name) => (typeof fields[name] === 'string' ? `${name} ${quote(fields[name])}` : []))
    const where = `${section}[${index}]${names.length === 0 ? '' : ` (${names.join(', ')})`}`
    const keyOf = (kind: Section, name: unknown): string => JSON.stringify([kind, fields.vhost ?? defaultVhost, name])
    const problem = (text: string): void => {
      refused.add(keyOf(section, fields.name))
      all.problems.push(`${where}: ${text}`)
    }
    for (const name of Object.keys(fields)) reportUnknown(all, where, name, fields[name], Object.keys(schema.shape))
    const { data, error } = schema.safeParse(given)
    for (const { path, message } of error?.issues ?? []) problem([...path, message].join(': '))
    if (data === undefined) continue
    const entry: Data = { ...data, vhost: fields.vhost ?? defaultVhost }
    if ('vhost' in schema.shape && fields.vhost === undefined)
      all.notes.push(`the ${section} without "vhost" belong to ${quote(defaultVhost)}`)
    const id = section === 'bindings' ? `${index}` : JSON.stringify(IDENTITY.map((name) => entry[name]))
    const context: Context = {
      ...all,
      vhost: entry.vhost as string,
      isRefused: (kind, name) => refused.has(keyOf(kind, name)),
      note: (text) => void all.notes.push(`${where}: ${text}`),
      attempt(work) {
        try {
          work()
        } catch (error) {
          if (!(error instanceof Refusal)) throw error
          problem(error.why)
        }
      },
    }
    const read = (): void => {
      READERS[section](data as never, context)
      if (isStoredSection(section)) addItem(all, section, index, entry, fields)
    }
    if (!seen.has(id)) context.attempt(read)
    else if (!isDeepStrictEqual(seen.get(id), entry)) problem('an earlier entry defines the same in another way')
    seen.set(id, entry)
  }
}

/** A misspelt field is a problem, because what it was to set or forbid would be missing. */
function reportUnknown(all: Definitions, where: string, name: string, value: unknown, known: readonly string[]): void {
  if (known.includes(name) || isEmpty(value)) return
  const meant = closest(name, known)
  if (meant === undefined) all.notes.push(`${where}: the field ${quote(name)} has no effect`)
  else all.problems.push(`${where}: the field ${quote(name)} is unknown; did you mean "${meant}"?`)
}

function isUnlimited({ tags, permissions }: User, { vhosts }: Definitions): boolean {
  const isFull = ({ patterns, topics }: Permissions): boolean =>
    topics.size === 0 && Object.values(patterns).every((pattern) => pattern === EVERYTHING)
  return tags.includes('administrator') && permissions.size === vhosts.size && [...permissions.values()].every(isFull)
}

function checkCounts({ vhosts, problems }: Definitions): void {
  const hosts = [...vhosts.values()]
  const queues = hosts.flatMap((host) => [...host.queues.values()])
  const delaying = hosts.filter((host) => [...host.exchanges.values()].some(({ delayed }) => delayed))
  const included = delaying.length === 0 ? '' : ` (${delaying.length} for delayed messages)`
  const counts: [what: string, all: readonly unknown[], most: number][] = [
    ['virtual hosts', hosts, LISTENER_LIMITS.vhosts],
    ['exchanges', hosts.flatMap((host) => [...host.exchanges]), LISTENER_LIMITS.exchanges],
    ['bindings', hosts.flatMap((host) => host.bindings), LISTENER_LIMITS.bindings],
    [`replicated queues${included}`, [...queues.filter(isReplicated), ...delaying], LIMITS.queues],
    ['queues in memory', queues.filter((one) => !isReplicated(one)), LISTENER_LIMITS.memoryQueues],
  ]
  for (const [what, { length }, most] of counts)
    if (length > most) problems.push(`the file has ${length} ${what}, and Compasso allows at most ${most}`)
}
