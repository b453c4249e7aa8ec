/**
 * The users, virtual hosts, permissions and policies of one term. Changes happen one after the other. Each takes effect
 * when the cluster has it, and is answered after that (D43). The callers check who may ask. `by` is the name of
 * who has asked, for the audit log.
 */
import { isDeepStrictEqual } from 'node:util'
import { ClusterKey } from '../../../../platform/keys/cluster-key.ts'
import type { Data } from '../../../../protocol/envelope.ts'
import { quote } from '../../../../protocol/errors.ts'
import { checkJson } from '../../../../protocol/json-values.ts'
import { LIMITS } from '../../../../protocol/limits.ts'
import { bytesOfJson } from '../../../../protocol/payload/text.ts'
import { MARKS, type Mark } from '../../../../protocol/stored-definitions.ts'
import type { User } from '../../access/users.ts'
import type { Common } from '../../common.ts'
import { LISTENER_LIMITS } from '../../limits.ts'
import type { Policy } from '../../policies.ts'
import { ROOT } from '../../saved.ts'
import { forEachInSlices } from '../../slices.ts'
import { isRefused } from '../../term.ts'
import { beganWithVersion3 } from '../../upgrade/earlier-version.ts'
import { refuse } from '../../wire/refusal.ts'
import type { KnownUsers } from './follow.ts'
import {
  createHashSeals,
  type HashSeals,
  plainPartOf,
  type RouteChange,
  readStored,
  routeNameOf,
  routeOf,
  routeOfMark,
  type Stored,
} from './format.ts'
import { type Change, InForce, type VhostRules } from './in-force.ts'
import {
  exportOf,
  GUEST,
  haveSamePassword,
  type Item,
  idOf,
  limitsGuest,
  STORED_SECTIONS,
  type StoredSection,
  saySame,
  userId,
  vhostId,
  vhostOf,
} from './items.ts'
import { type Merged, merge, NO_SETTINGS } from './merge.ts'
import { describeItem, type Present, planDelete, planPut } from './plan.ts'

/** What a request has of `LIMITS.routes.requestBytes`, besides its other fields. */
const REQUEST_BYTES = 100 << 10
const REQUEST_ROUTES = 500
const MOST_LOGGED = 20
const OPERATOR = 'rabbitmqctl'
const ALTERNATES = 'the exchanges to which a policy gives an alternate must be stored, but '

/** The virtual hosts that run. */
export type Hosts = {
  /** Saves what one needs for the policies that it is about to get. @throws {CallError} */
  expect(name: string, policies: readonly Policy[]): Promise<void>
  /** Gives one its rules, and creates it if it is new. */
  change(name: string, rules: VhostRules): Promise<void>
  /** Closes its connections, and deletes all that it has. */
  delete(name: string): Promise<void>
}

export class StoredDefinitions {
  /** It rises whenever an item changes. */
  changes = 0
  /** Which settings this listener lacks, so that stored items stand in for them. */
  #missing: string | null = null
  readonly #common: Common
  readonly #hosts: Hosts
  readonly #seals: HashSeals
  #inForce: InForce
  #named: ReadonlySet<string> = new Set()
  /** The marks that the cluster has. */
  #marks = new Set<Mark>()
  #last: Promise<unknown> = Promise.resolve()
  /** Stores what the settings have changed, unless that is done. */
  #storeSettings: (() => Promise<void>) | null = null

  constructor(common: Common, hosts: Hosts) {
    this.#common = common
    this.#hosts = hosts
    this.#seals = common.options.hashSeals ?? createHashSeals(new ClusterKey())
    this.#inForce = new InForce(undefined)
  }

  get users(): ReadonlyMap<string, User> {
    return this.#inForce.users
  }

  /** It stays up to date, and tells after the term's end how old its users are. */
  get known(): KnownUsers {
    const { term } = this.#common
    return {
      users: this.users,
      named: this.#named,
      get confirmedAt() {
        return term.answeredAt
      },
    }
  }

  /** With those that are being deleted. */
  get vhostNames(): string[] {
    return [...this.#inForce.vhosts.keys()]
  }

  get size(): number {
    return this.#inForce.items.size
  }

  /** Whether anything was ever changed in a running listener. */
  get isProvisioned(): boolean {
    return this.#marks.has(MARKS.provisioned)
  }

  /** Null once the operator has deleted or put all the users that stand in for the missing settings. */
  get missingSettings(): string | null {
    const standsIn = ([id, { section, source }]: [string, Item]): boolean =>
      section === 'users' && source !== undefined && !this.#named.has(id)
    const isAboutPassword = this.#common.options.settings?.withoutPassword !== undefined
    return this.#missing !== null && (isAboutPassword || [...this.#inForce.items].some(standsIn)) ? this.#missing : null
  }

  /** The users whose hashes another cluster key has sealed. */
  get lockedOut(): string[] {
    return [...this.#inForce.items.values()].flatMap(({ entry, unreadable }) => (unreadable ? `${entry.name}` : []))
  }

  /** It is aborted when the user may have lost a right in this virtual host. */
  narrowed(user: string, vhost: string): AbortSignal {
    return this.#inForce.narrowed(user, vhost)
  }

  rulesOf(vhost: string): VhostRules {
    return this.#inForce.rulesOf(vhost, this.#common.options.conf?.prefersQuorum)
  }

  /** Call this before the term has any queue. @param routes the values of all routes */
  async load(routes: readonly unknown[], routedVhosts: Iterable<string>): Promise<void> {
    const { term, options } = this.#common
    const stored = readStored(routes, this.#seals)
    const merged = merge(stored, options.settings ?? NO_SETTINGS, routedVhosts)
    if (options.version === undefined && (stored.marks.has(MARKS.followsVersion3) || (await beganWithVersion3(term)))) {
      merged.marks.add(MARKS.followsVersion3)
      this.#common.version = '3'
    }
    this.#inForce = new InForce(this.#common.version, merged.items)
    this.#named = merged.named
    this.#missing = merged.missing
    this.#marks = stored.marks
    this.#storeSettings = () => this.#storeMerged(stored, merged)
    // Consumers must be able to empty a full disk.
    await term.disk.unlessFull(this.#inTurn(async () => {}).catch(() => {}))
  }

  /** Goes on with the deletions of virtual hosts that an earlier term has begun. */
  async finishDeletions(): Promise<void> {
    for (const [name, { isDeleted }] of [...this.#inForce.vhosts])
      if (isDeleted) await this.#common.term.disk.unlessFull(this.#inTurn(() => this.#endVhost(name)).catch(() => {}))
  }

  /** The entries as RabbitMQ exports them. Those of users have hashes, which only `mayManageUsers` may see. */
  list(section: StoredSection): Data[] {
    const found = [...this.#inForce.items].filter(([, item]) => item.section === section && !item.isDeleted)
    return found.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, item]) => exportOf(item))
  }

  /** These sections of a definitions file. It lacks the built-in `guest`, which RabbitMQ would leave without a password. */
  export(): Record<StoredSection, Data[]> {
    const isBuiltIn = (section: StoredSection, { name, user }: Data): boolean =>
      this.users.get(`${section === 'users' ? name : user}`)?.isBuiltIn === true
    const lists = STORED_SECTIONS.map((section) => [
      section,
      this.list(section).filter((one) => !isBuiltIn(section, one)),
    ])
    return Object.fromEntries(lists)
  }

  /** @param id the fields that identify the entry */
  find(section: StoredSection, id: Data): Data | undefined {
    const item = this.#inForce.items.get(idOf({ section, entry: id }))
    return item === undefined || item.isDeleted ? undefined : exportOf(item)
  }

  /** A field that a user or a virtual host lacks keeps its value. @returns whether it is new  @throws {Refusal} */
  put(section: StoredSection, entry: Data, by = OPERATOR): Promise<boolean> {
    return this.#inTurn(async () => {
      const isNew = this.find(section, { vhost: ROOT, ...entry }) === undefined
      await this.#put(section, entry, by)
      return isNew
    })
  }

  /** Like `put`, but it adds nothing. @returns false if there is no such entry  @throws {Refusal} */
  update(section: StoredSection, entry: Data, by = OPERATOR): Promise<boolean> {
    return this.#inTurn(async () => {
      const exists = this.find(section, entry) !== undefined
      if (exists) await this.#put(section, entry, by)
      return exists
    })
  }

  /**
   * Puts the entries of a definitions file that are no topology. It checks all before it stores any.
   * @param vhost with this, it takes only policies, and gives them to that virtual host
   * @returns notes, as on entries that it has skipped because the settings name them
   * @throws {Refusal}
   */
  import(file: Data, vhost?: string, by = OPERATOR): Promise<string[]> {
    return this.#inTurn(async () => {
      const { changes, refused, notes } = await planPut(this.#present, file, vhost)
      await this.#commit(changes, by)
      for (const why of refused) this.#common.options.warn('skipped a part of imported definitions', { why })
      return [...refused.map((why) => `skipped, because ${why}`), ...notes]
    })
  }

  /** A user or a virtual host takes along all that it has. @returns false if there was none  @throws {Refusal} */
  delete(section: StoredSection, id: Data, by = OPERATOR): Promise<boolean> {
    return this.#inTurn(async () => {
      const old = this.#inForce.items.get(idOf({ section, entry: id }))
      await this.#commit(old === undefined ? [] : planDelete(this.#present, old), by)
      if (old?.section === 'vhosts') await this.#endVhost(old.entry.name as string)
      return old !== undefined
    })
  }

  get #present(): Present {
    return { inForce: this.#inForce, named: this.#named, version: this.#common.version }
  }

  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(async () => {
      await this.#storeSettings?.()
      return work()
    })
    this.#last = result.catch(() => {})
    return result
  }

  async #put(section: StoredSection, entry: Data, by: string): Promise<void> {
    const { changes, refused } = await planPut(this.#present, { [section]: [entry] })
    if (refused.length > 0) refuse('PRECONDITION_FAILED', refused[0]!)
    await this.#commit(changes, by)
  }

  async #commit(changes: readonly Change[], by: string): Promise<void> {
    const { term } = this.#common
    // Without a write, nothing would show that another listener has taken over, and has changed the same item.
    if (changes.length === 0 && (await term.checkCurrent()) === false) term.ended.throwIfAborted()
    if (changes.length === 0) return
    const guest = changes.find(({ id }) => id === userId(GUEST))
    const endsGuest = guest !== undefined && !guest.item?.isBuiltIn && this.users.get(GUEST)?.isBuiltIn === true
    const steps: { change: Change; routes: RouteChange[] }[] = []
    await forEachInSlices(changes, (change) => {
      steps.push({ change, routes: this.#routesOf(change) })
      refuseIfTooLarge(steps.at(-1)!.routes)
    })
    steps[0]!.routes.push(...this.#routesOfNew([MARKS.provisioned]))
    if (endsGuest) steps.find(({ change }) => change === guest)!.routes.push(...this.#routesOfNew([MARKS.lostGuest]))
    const limiting = endsGuest ? undefined : steps.find(({ change }) => this.#limitsGuest(change, changes))
    limiting?.routes.push(...this.#routesOfNew([MARKS.limitedGuest]))
    for (const batch of inBatches(steps)) {
      const part = batch.map(({ change }) => change)
      // The deletion of a virtual host must not need room.
      const coming = this.#inForce.policiesAfter(changes[0]!.item?.isDeleted ? [] : part)
      try {
        for (const [name, policies] of coming) await this.#hosts.expect(name, policies).catch(refuseIfFull(ALTERNATES))
        await this.#write(batch.flatMap(({ routes }) => routes)).catch(refuseIfFull())
        this.#logChanges(part, by)
        await this.#apply(part)
      } finally {
        for (const name of coming.keys()) await this.#hosts.expect(name, [])
      }
    }
  }

  /** The permissions that go with a deleted virtual host take nothing from the built-in `guest`. */
  #limitsGuest({ id, item }: Change, changes: readonly Change[]): boolean {
    if (!this.users.get(GUEST)?.isBuiltIn) return false
    if (item !== undefined) return limitsGuest(item)
    const old = this.#inForce.items.get(id)
    return old?.section === 'permissions' && old.entry.user === GUEST && !changes.some((one) => one.item?.isDeleted)
  }

  /** Call this before the changes are applied. */
  #logChanges(changes: readonly Change[], by: string): void {
    const texts = changes.flatMap(({ id, item }) => {
      const old = this.#inForce.items.get(id)
      if (item === undefined || item.isDeleted) return old === undefined ? [] : `deleted ${describeItem(old)}`
      if (old === undefined) return `added ${describeItem(item)}`
      if (saySame(old, item)) return []
      return `changed ${haveSamePassword(old, item) ? '' : 'the password of '}${describeItem(item)}`
    })
    if (texts.length > 0)
      this.#common.options.audit?.('definition_changed', `${quote(by)} has ${firstOf(texts).join(', ')}`, { by })
  }

  async #apply(changes: readonly Change[]): Promise<void> {
    const inForce = this.#inForce
    const subjects = changes.flatMap(({ id, item }) => item ?? inForce.items.get(id) ?? [])
    const hosts = new Set(subjects.flatMap((item) => (item.entry.user === undefined && vhostOf(item)) || []))
    inForce.apply(changes)
    this.changes++
    const changed = [...(hosts as Set<string>)].filter((name) => inForce.vhosts.get(name)?.isDeleted !== true)
    await Promise.all(changed.map((name) => this.#hosts.change(name, this.rulesOf(name))))
  }

  async #endVhost(name: string): Promise<void> {
    await this.#hosts.delete(name)
    await this.#write([{ name: routeNameOf(vhostId(name)) }])
    this.#inForce.apply([{ id: vhostId(name) }])
  }

  #routesOf({ id, item }: Change): RouteChange[] {
    if (item === undefined) return [{ name: routeNameOf(id) }]
    return item.isImplied ? [] : [routeOf(item, this.#seals)]
  }

  #routesOfNew(marks: Iterable<Mark>): RouteChange[] {
    return [...marks].filter((mark) => !this.#marks.has(mark)).map(routeOfMark)
  }

  async #write(routes: readonly RouteChange[]): Promise<void> {
    if (routes.length === 0) return
    const { term } = this.#common
    const { onRetry, end } = term.disk.follow()
    await term.write('routes.set', { routes }, { onRetry }).finally(end)
    for (const { value } of routes) if (value?.mark !== undefined) this.#marks.add(value.mark as Mark)
  }

  /** The settings apply even if the cluster cannot store them. It then keeps none, because a part might allow more. */
  async #storeMerged(stored: Stored, { items, marks }: Merged): Promise<void> {
    const lasting = [...items].filter(([, { isImplied }]) => !isImplied)
    const changed = lasting.filter(([id, item]) => !isStoredAs(item, stored.items.get(id)) || stored.outdated?.has(id))
    const removed = [...stored.items.keys()].filter((id) => items.get(id)?.isImplied ?? !items.has(id))
    const write = async (routes: readonly RouteChange[]): Promise<void> => {
      for (const batch of inBatches(routes.map((route) => ({ routes: [route] }))))
        await this.#write(batch.flatMap((step) => step.routes))
    }
    const removalOf = (id: string): RouteChange => ({ name: routeNameOf(id) })
    this.#logRemoved([...stored.items].flatMap(([id, item]) => (items.has(id) ? [] : item)))
    const most = LISTENER_LIMITS.storedDefinitions
    let written: Iterable<string> = stored.items.keys()
    try {
      if (lasting.length > most && changed.length > 0) throw new Error(`there are more than ${most}`)
      const added = changed.map(([, item]) => routeOf(item, this.#seals))
      refuseIfTooLarge(added)
      written = this.#named
      await write([...this.#routesOfNew(marks), ...removed.map(removalOf), ...added])
    } catch (error) {
      this.#common.term.ended.throwIfAborted()
      const why = (error as Error).message
      this.#common.options.warn('the users, vhosts, permissions and policies of the settings are not stored', { why })
      await write([...removed, ...[...written].filter((id) => this.#named.has(id))].map(removalOf))
      await write(this.#routesOfNew(marks)).catch(() => {})
    }
    this.#storeSettings = null
  }

  /** A lost `.env` looks like an intended removal, and its return does not bring back the permissions that were added. */
  #logRemoved(removed: readonly Item[]): void {
    if (removed.length === 0) return
    const usersFirst = removed.toSorted((a, b) => Number(b.section === 'users') - Number(a.section === 'users'))
    const names = firstOf(usersFirst.map(describeItem))
    this.#common.options.warn('removed what the variables and the definitions file no longer name', {
      why: `${names.join(', ')}; if that is a mistake, restore the settings, as in .env, and set added permissions again`,
    })
  }
}

const firstOf = (texts: readonly string[]): string[] =>
  texts.length > MOST_LOGGED ? [...texts.slice(0, MOST_LOGGED), `${texts.length - MOST_LOGGED} more`] : [...texts]

const isStoredAs = (item: Item, old: Item | undefined): boolean =>
  old !== undefined &&
  isDeepStrictEqual([plainPartOf(item), item.hash, item.unreadable], [plainPartOf(old), old.hash, old.unreadable])

const refuseIfFull =
  (context = '') =>
  (error: unknown): never => {
    if (!isRefused(error, 'full')) throw error
    const next = 'delete unused queues, exchanges, bindings, users or policies'
    return refuse('PRECONDITION_FAILED', `${context}${error.description}; ${next}`)
  }

function refuseIfTooLarge(routes: readonly RouteChange[]): void {
  for (const { value } of routes) {
    const refusal = value === undefined ? null : checkJson('an entry', value, LIMITS.routes.value)
    if (refusal !== null) refuse('PRECONDITION_FAILED', refusal.description)
  }
}

/** Each batch fits into a request. */
function inBatches<Step extends { routes: RouteChange[] }>(steps: readonly Step[]): Step[][] {
  const batches: Step[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const step of steps) {
    const own = bytesOfJson({ routes: step.routes })
    if (bytes + own > REQUEST_BYTES || batches.at(-1)!.length >= REQUEST_ROUTES) {
      batches.push([])
      bytes = 0
    }
    batches.at(-1)!.push(step)
    bytes += own
  }
  return batches
}
