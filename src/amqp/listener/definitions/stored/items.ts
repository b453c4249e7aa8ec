/** An *item* is one user, virtual host, permission or policy: an entry of a definitions file, and where it comes from. */
import { isDeepStrictEqual } from 'node:util'
import { type Data, isMap } from '../../../../protocol/envelope.ts'
import { EVERYTHING, readPattern } from '../../access/patterns.ts'
import { hasPassword, type PasswordHash } from '../../access/users.ts'

/** The fields that identify an entry. The sections are in the order in which they depend on each other. */
const IDENTIFYING = {
  vhosts: ['name'],
  users: ['name'],
  permissions: ['vhost', 'user'],
  topic_permissions: ['vhost', 'user', 'exchange'],
  policies: ['vhost', 'name'],
  parameters: ['vhost', 'component', 'name'],
} as const

export type StoredSection = keyof typeof IDENTIFYING
export const STORED_SECTIONS = Object.keys(IDENTIFYING) as StoredSection[]
export const isStoredSection = (name: unknown): name is StoredSection => STORED_SECTIONS.includes(name as StoredSection)

export type Item = {
  section: StoredSection
  /** Its schema has read it, and it has no defaults left to fill in. A user's has only `name` and `tags`. */
  entry: Data
  /** Missing if it was made in a running listener. */
  source?: 'variables' | 'file'
  /** For one that the variables name, or have named: an operator has changed what they do not name, such as tags or patterns. */
  isChanged?: true
  /** For a policy of the file: its place there, which decides between equal priorities. */
  place?: number
  /** For a virtual host whose queues and exchanges are still to be deleted. */
  isDeleted?: true
  /** For `guest` while its password is `guest`, or that of the account with this name. */
  isBuiltIn?: true
  /** Missing if the user cannot log in. */
  hash?: PasswordHash
  /** Only for a hash that another cluster key has sealed. It stays, in case that key returns. */
  unreadable?: string
  /** The plain password, if it was given. It is never stored. */
  password?: string
  /** For what exists without being stored: `/`, other virtual hosts with routes, and the untouched `guest`. */
  isImplied?: true
}

/** By `idOf`. */
export type Items = Map<string, Item>

export const idOf = ({ section, entry }: Pick<Item, 'section' | 'entry'>): string =>
  JSON.stringify([section, ...IDENTIFYING[section].map((field) => entry[field])])

export const userId = (name: unknown): string => idOf({ section: 'users', entry: { name } })
export const vhostId = (name: unknown): string => idOf({ section: 'vhosts', entry: { name } })

/** The user or the virtual host that an item is, or belongs to. */
export const userOf = ({ section, entry }: Item): unknown => (section === 'users' ? entry.name : entry.user)
export const vhostOf = ({ section, entry }: Item): unknown => (section === 'vhosts' ? entry.name : entry.vhost)

export const GUEST = 'guest'

export const fullPermissions = (user: string, vhost: string): Item => ({
  section: 'permissions',
  entry: { user, vhost, configure: '.*', write: '.*', read: '.*' },
})

/** Whether an item gives `guest` less than all rights. */
export function limitsGuest(item: Item): boolean {
  const { section, entry } = item
  if (userOf(item) !== GUEST) return false
  if (section === 'users') return !(entry.tags as string[]).includes('administrator')
  return [entry.configure ?? '.*', entry.write, entry.read].some(
    (one) => one === '' || readPattern(`${one}`) !== EVERYTHING,
  )
}

export const bareVhost = (name: string): Item => ({ section: 'vhosts', entry: { name, metadata: {} } })

export const isPasswordOf = ({ hash }: Item, password: string | undefined): boolean =>
  password !== undefined && hasPassword({ hash: hash ?? null }, password)

/** Hashes with different salts are equal if a known password fits both. */
export const haveSamePassword = (a: Item, b: Item): boolean =>
  (isDeepStrictEqual(a.hash, b.hash) && a.unreadable === b.unreadable && a.isBuiltIn === b.isBuiltIn) ||
  isPasswordOf(a, b.password) ||
  isPasswordOf(b, a.password)

export const saySame = (a: Item, b: Item): boolean => isDeepStrictEqual(a.entry, b.entry) && haveSamePassword(a, b)

/** RabbitMQ takes tags as a list, or as a text with commas. */
export const readTags = (tags: unknown): string[] => `${tags ?? ''}`.split(/[\s,]+/).filter(Boolean)

/** RabbitMQ has these fields of a virtual host in its `metadata`, or beside it. Empty ones are left out. */
export function metadataOf(vhost: Data): Data {
  const { description, tags, default_queue_type: type } = { ...vhost, ...(isMap(vhost.metadata) && vhost.metadata) }
  return {
    ...(typeof description === 'string' && description !== '' && { description }),
    ...(readTags(tags).length > 0 && { tags: readTags(tags) }),
    ...((type === 'classic' || type === 'quorum') && { default_queue_type: type }),
  }
}

/** The entry as RabbitMQ exports it. The built-in `guest` has no hash, so it keeps its password if this is put again. */
export function exportOf({ section, entry, hash, isBuiltIn }: Item): Data {
  if (section === 'vhosts') {
    const metadata = { description: '', tags: [], ...(entry.metadata as Data) }
    return { name: entry.name, ...metadata, metadata }
  }
  if (section !== 'users') return entry
  if (isBuiltIn) return { ...entry, limits: {} }
  const hashing = `rabbit_password_hashing_${hash?.algorithm ?? 'sha256'}`
  return { ...entry, password_hash: hash?.bytes.toString('base64') ?? '', hashing_algorithm: hashing, limits: {} }
}
