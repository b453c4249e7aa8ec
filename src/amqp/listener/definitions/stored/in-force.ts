/** The users and policies that the items stand for. Open connections share these objects, so they change in place. */
import type { Data } from '../../../../protocol/envelope.ts'
import { EVERYTHING, isEverything } from '../../access/patterns.ts'
import type { Access, Permissions, User } from '../../access/users.ts'
import type { Policy } from '../../policies.ts'
import { ROOT } from '../../saved.ts'
import { emptyVhost, type VhostDefinition } from '../definitions.ts'
import { type Context, READERS } from '../entries.ts'
import { type Item, type Items, idOf, STORED_SECTIONS, vhostOf } from './items.ts'

/** `item` replaces the one with this id. Without it, that one is removed. */
export type Change = { id: string; item?: Item }

/** What a virtual host has that can change during a term. */
export type VhostRules = Pick<VhostDefinition, 'policies' | 'prefersQuorum'>

type Placed = { policy: Policy; place: number }

const isFull = (permissions: Permissions | undefined): boolean =>
  permissions?.topics.size === 0 && Object.values(permissions.patterns).every((pattern) => pattern === EVERYTHING)

const isPolicy = ({ section }: Item): boolean => section === 'policies' || section === 'parameters'

const inOrder = (placed: Iterable<Placed>): Policy[] =>
  [...placed].sort((a, b) => a.place - b.place || (a.policy.name < b.policy.name ? -1 : 1)).map(({ policy }) => policy)

const rankOf = ({ item }: Change): number => (item === undefined ? -1 : STORED_SECTIONS.indexOf(item.section))

/** Which names two patterns allow cannot be compared in general, so any other change counts as narrowing. */
const surelyCovers = (pattern: unknown, old: unknown): boolean =>
  pattern === old || old === '' || old === '^$' || (pattern !== '' && isEverything(pattern as string))

/** Whether a user may have lost a right. Without permissions it may do nothing, and without topic permissions all. */
function mayNarrow(old: Item | undefined, item: Item | undefined): boolean {
  const { section } = (item ?? old)!
  const covers = (access: Access): boolean => surelyCovers(item!.entry[access], old?.entry[access] ?? '.*')
  if (section === 'topic_permissions') return item !== undefined && !(covers('write') && covers('read'))
  if (section !== 'permissions' || old === undefined) return false
  return item === undefined || !(covers('configure') && covers('write') && covers('read'))
}

export class InForce {
  readonly items: Items = new Map()
  readonly users = new Map<string, User>()
  readonly vhosts = new Map<string, Item>()
  readonly #version: string | undefined
  readonly #endings = new Map<string, AbortController>()
  /** By user and virtual host. */
  readonly #narrowings = new Map<string, AbortController>()
  /** By virtual host, and then by id. */
  readonly #policies = new Map<unknown, Map<string, Placed>>()
  /** By user and virtual host. They outlast the permissions that they narrow. */
  readonly #topics = new Map<string, Permissions['topics']>()

  /** @param version the version of RabbitMQ by which policies are read */
  constructor(version: string | undefined, items: Items = new Map()) {
    this.#version = version
    this.apply([...items].map(([id, item]) => ({ id, item })))
  }

  /**
   * Policies of the file come first, in its order, and then the others by name.
   * @param prefersQuorum for a virtual host that names no default type
   */
  rulesOf(vhost: string, prefersQuorum = false): VhostRules {
    const type = (this.vhosts.get(vhost)?.entry.metadata as Data | undefined)?.default_queue_type
    return {
      policies: inOrder(this.#policies.get(vhost)?.values() ?? []),
      prefersQuorum: type === undefined ? prefersQuorum : type === 'quorum',
    }
  }

  /** It is aborted when the user may have lost a right in this virtual host (D43). */
  narrowed(user: string, vhost: string): AbortSignal {
    const pair = pairOf({ entry: { user, vhost } })
    if (!this.#narrowings.has(pair)) this.#narrowings.set(pair, new AbortController())
    return this.#narrowings.get(pair)!.signal
  }

  /** For each virtual host whose policies these changes concern, those that it would have afterwards. */
  policiesAfter(changes: readonly Change[]): Map<string, Policy[]> {
    const byVhost = new Map<string, Map<string, Placed>>()
    for (const { id, item } of changes) {
      const subject = item ?? this.items.get(id)
      if (subject === undefined || !isPolicy(subject)) continue
      const vhost = vhostOf(subject) as string
      if (!byVhost.has(vhost)) byVhost.set(vhost, new Map(this.#policies.get(vhost)))
      if (item === undefined) byVhost.get(vhost)!.delete(id)
      else this.#place(item, byVhost.get(vhost)!)
    }
    return new Map([...byVhost].map(([vhost, all]) => [vhost, inOrder(all.values())]))
  }

  apply(changes: readonly Change[]): void {
    const touched = new Set<unknown>()
    const narrowed: Item[] = []
    for (const { id, item } of changes.toSorted((a, b) => rankOf(a) - rankOf(b))) {
      const subject = item ?? this.items.get(id)
      if (subject === undefined) continue
      if (mayNarrow(this.items.get(id), item)) narrowed.push(subject)
      if (item === undefined) this.#remove(subject)
      else this.#set(item)
      touched.add(subject.section === 'vhosts' ? 'all' : this.users.get(`${subject.entry.user ?? subject.entry.name}`))
    }
    for (const item of narrowed) {
      // The deletion of a virtual host closes its connections with a reason of its own.
      if (!this.vhosts.get(item.entry.vhost as string)?.isDeleted) this.#narrowings.get(pairOf(item))?.abort()
      this.#narrowings.delete(pairOf(item))
    }
    // A virtual host that only has routes left does not count, or its removal from the file would limit everybody.
    const counted = [...this.vhosts].flatMap(([name, { isImplied, isDeleted }]) =>
      isDeleted || (isImplied && name !== ROOT) ? [] : name,
    )
    for (const user of this.users.values())
      if (touched.has('all') || touched.has(user))
        user.isUnlimited =
          user.tags.includes('administrator') && counted.every((vhost) => isFull(user.permissions.get(vhost)))
  }

  #set(item: Item): void {
    const { section, entry } = item
    this.items.set(idOf(item), item)
    if (section === 'vhosts') this.vhosts.set(entry.name as string, item)
    else if (section === 'users') this.#setUser(item)
    else if (section === 'permissions' || section === 'topic_permissions') this.#setPermissions(item)
    else this.#setPolicy(item)
  }

  #setUser({ entry, hash, isBuiltIn }: Item): void {
    const name = entry.name as string
    const fields = { tags: entry.tags as string[], hash: hash ?? null, isBuiltIn: isBuiltIn === true }
    if (this.users.has(name)) return void Object.assign(this.users.get(name)!, fields)
    const ending = new AbortController()
    this.#endings.set(name, ending)
    this.users.set(name, { name, permissions: new Map(), isUnlimited: false, deleted: ending.signal, ...fields })
  }

  #setPermissions(item: Item): void {
    const [user, vhost] = [this.users.get(item.entry.user as string), item.entry.vhost as string]
    if (user === undefined) return
    const topics = this.#topicsOf(item)
    if (item.section === 'permissions') {
      this.#read(item, user)
      user.permissions.get(vhost)!.topics = topics
    } else this.#read(item, { ...user, permissions: new Map([[vhost, { topics } as Permissions]]) })
  }

  #setPolicy(item: Item): void {
    const vhost = vhostOf(item)
    if (!this.#policies.has(vhost)) this.#policies.set(vhost, new Map())
    this.#place(item, this.#policies.get(vhost)!)
  }

  #place(item: Item, all: Map<string, Placed>): void {
    const [policy] = this.#read(item).policies
    if (policy === undefined) return void all.delete(idOf(item))
    // D32: the earlier choice was made only among the policies of the file.
    if (item.source !== 'file') policy.skippedBy = {}
    all.set(idOf(item), { policy, place: item.place ?? Number.MAX_SAFE_INTEGER })
  }

  #remove(item: Item): void {
    const { section, entry } = item
    const name = entry.name as string
    this.items.delete(idOf(item))
    if (section === 'vhosts') {
      this.vhosts.delete(name)
      this.#policies.delete(name)
    } else if (section === 'users') this.#removeUser(name)
    else if (isPolicy(item)) this.#policies.get(entry.vhost)?.delete(idOf(item))
    else {
      const [permissions, topics] = [this.users.get(entry.user as string)?.permissions, this.#topicsOf(item)]
      if (section === 'permissions') permissions?.delete(entry.vhost as string)
      else topics.delete(entry.exchange as string)
      if (topics.size === 0 && !permissions?.has(entry.vhost as string)) this.#topics.delete(pairOf(item))
    }
  }

  #removeUser(name: string): void {
    Object.assign(this.users.get(name)!, { tags: [], hash: null, isUnlimited: false }).permissions.clear()
    this.users.delete(name)
    this.#endings.get(name)!.abort()
    this.#endings.delete(name)
  }

  #topicsOf(item: Item): Permissions['topics'] {
    const topics = this.#topics.get(pairOf(item)) ?? new Map()
    this.#topics.set(pairOf(item), topics)
    return topics
  }

  /** Lets the file's reader take the entry. @returns a virtual host that has what the reader has added */
  #read({ section, entry }: Item, user?: User): VhostDefinition {
    const [vhost, host] = [entry.vhost as string, emptyVhost()]
    const context: Context = {
      users: new Map(user && [[user.name, user]]),
      vhosts: new Map([[vhost, host]]),
      version: this.#version,
      vhost,
      isRefused: () => false,
      note() {},
      attempt: (work) => work(),
    }
    READERS[section](entry as never, context)
    return host
  }
}

const pairOf = ({ entry }: Pick<Item, 'entry'>): string => JSON.stringify([entry.user, entry.vhost])
