/** Turns a request to put or delete items into changes. It only reads what is in force, and throws a `Refusal`. */
import { isDeepStrictEqual } from 'node:util'
import { type Data, isMap } from '../../../../protocol/envelope.ts'
import { LISTENER_LIMITS } from '../../limits.ts'
import { ROOT } from '../../saved.ts'
import { forEachInSlices } from '../../slices.ts'
import { refuse } from '../../wire/refusal.ts'
import { parseInSlices } from '../parse.ts'
import { isEmpty } from '../schemas.ts'
import type { Change, InForce } from './in-force.ts'
import {
  fullPermissions,
  GUEST,
  haveSamePassword,
  type Item,
  idOf,
  metadataOf,
  STORED_SECTIONS,
  type StoredSection,
  saySame,
  userId,
  userOf,
  vhostId,
  vhostOf,
} from './items.ts'

/** `named` has the ids of the items that the settings name. */
export type Present = { inForce: InForce; named: ReadonlySet<string>; version: string | undefined }

/** `refused` says why some entries make no change. */
export type Plan = { changes: Change[]; refused: string[]; notes: string[] }

const NOUNS: Record<StoredSection, string> = {
  vhosts: 'vhost',
  users: 'user',
  permissions: 'the permissions',
  topic_permissions: 'the topic permissions',
  policies: 'policy',
  parameters: 'operator policy',
}

const reject = (why: string): never => refuse('PRECONDITION_FAILED', why)

export function describeItem({ section, entry }: Item): string {
  const { name, user, vhost } = entry
  return `${NOUNS[section]} ${user === undefined ? '' : 'of '}'${user ?? name}'${vhost ? ` in vhost '${vhost}'` : ''}`
}

function whyFixed(item: Item): string {
  if (item.source === 'file')
    return `the definitions file names ${describeItem(item)}; make the change there, and restart`
  // `docker restart` keeps a container's variables.
  return `the RABBITMQ_DEFAULT_ variables name ${describeItem(item)}; change them, and recreate the container or process`
}

/** @param vhost the virtual host of all entries, if the request is for one */
export async function planPut(present: Present, file: Data, vhost?: string): Promise<Plan> {
  const { inForce, named } = present
  const { items, notes } = await readItems(present, file, vhost)
  const plan: Plan = { changes: [], refused: [], notes }
  // A long plan takes several writes. If it breaks off, no permissions must lack the topic permissions that narrow them.
  const grants = ({ section }: Item): number => Number(section === 'permissions')
  await forEachInSlices(
    items.toSorted((a, b) => grants(a) - grants(b)),
    (item) => {
      const id = idOf(item)
      const old = inForce.items.get(id)
      if (old?.isDeleted) reject(`the deletion of vhost '${old.entry.name}' has not ended; delete it again`)
      const isSame = old !== undefined && saySame(old, item)
      if (old === undefined || !named.has(id)) {
        // What stands in for missing settings becomes the operator's own, and what only has routes becomes lasting.
        const needsOwner = old?.source !== undefined || (old?.isImplied && old.section === 'vhosts' && !isRoot(old))
        const isChanged = old?.isChanged || (old?.source === 'variables' && !isDeepStrictEqual(old.entry, item.entry))
        const own: Item = { ...withSalt(item, old), ...(isChanged && { isChanged }) }
        if (!isSame || needsOwner) plan.changes.push({ id, item: own })
      } else if (isSame) return
      else if (old.source === 'file' || !haveSamePassword(old, item)) plan.refused.push(whyFixed(old))
      else plan.changes.push({ id, item: { ...old, entry: item.entry, isChanged: true } })
    },
  )
  plan.changes = withImplied(inForce, plan.changes)
  checkCaps(inForce, plan.changes)
  return plan
}

/** The first change decides. If the listener dies before the others are stored, `merge` makes them again. */
export function planDelete({ inForce, named }: Present, old: Item): Change[] {
  const id = idOf(old)
  if (isRoot(old)) reject(`the vhost '${ROOT}' cannot be deleted, because it shares its queues with native programs`)
  if (named.has(id)) reject(whyFixed(old))
  const ownerOf = old.section === 'users' ? userOf : old.section === 'vhosts' ? vhostOf : null
  const owned = [...inForce.items].filter(([, item]) => item !== old && ownerOf?.(item) === (old.entry.name ?? null))
  const first: Change =
    old.section === 'vhosts' ? { id, item: { section: 'vhosts', entry: old.entry, isDeleted: true } } : { id }
  const changes = [first, ...owned.map(([other]) => ({ id: other }))]
  return old.section === 'permissions' ? withImplied(inForce, changes) : changes
}

const isRoot = ({ section, entry }: Item): boolean => section === 'vhosts' && entry.name === ROOT

/** The plain password is not kept, and an unchanged one keeps its hash. */
function withSalt(given: Item, old: Item | undefined): Item {
  const { password: _, ...item } = given
  return old?.hash !== undefined && haveSamePassword(old, given) ? { ...item, hash: old.hash } : item
}

/** Checks the entries as those of a file that also has the present users and virtual hosts. */
async function readItems(
  { inForce, version }: Present,
  file: Data,
  vhost?: string,
): Promise<{ items: Item[]; notes: string[] }> {
  const lists = Object.fromEntries(STORED_SECTIONS.map((section) => [section, listOf(inForce, section, file, vhost)]))
  const stubs = new Set<string>()
  for (const [section, field, noun] of [
    ['vhosts', 'vhost', 'vhost'],
    ['users', 'user', 'user'],
  ] as const) {
    const listed = new Set(lists[section]!.map(({ name }) => name))
    for (const { [field]: name } of Object.values(lists).flat()) {
      if (typeof name !== 'string' || listed.has(name)) continue
      const id = idOf({ section, entry: { name } })
      if (!inForce.items.has(id) || inForce.items.get(id)!.isDeleted) refuse('NOT_FOUND', `no ${noun} '${name}'`)
      lists[section]!.push({ name })
      listed.add(name)
      stubs.add(id)
    }
  }
  const { items, problems, notes } = await parseInSlices(lists, { version })
  if (problems.length > 0) reject(problems[0]!)
  const keepsPassword = new Set(
    lists.users!.flatMap((user) => (user.password === undefined && user.password_hash === undefined ? user.name : [])),
  )
  const complete = ({ source: _, place: __, ...item }: Item): Item => {
    const old = item.section === 'users' && keepsPassword.has(item.entry.name) && inForce.items.get(idOf(item))
    if (!old) return item
    const { hash, unreadable, isBuiltIn } = old
    return { ...item, ...(hash && { hash }), ...(unreadable && { unreadable }), ...(isBuiltIn && { isBuiltIn }) }
  }
  return {
    items: items.filter((item) => !stubs.has(idOf(item))).map(complete),
    // The other notes go by the entries alone, and would be wrong about what exists besides.
    notes: notes.filter((note) => /^(policies|parameters)\[/.test(note)),
  }
}

/** A field that a user or a virtual host lacks keeps its value. */
function listOf({ items }: InForce, section: StoredSection, file: Data, vhost?: string): Data[] {
  const isOfVhost = section === 'policies' || section === 'parameters'
  const list = isEmpty(file[section]) || (vhost !== undefined && !isOfVhost) ? [] : file[section]
  if (!Array.isArray(list) || !list.every(isMap)) return reject(`"${section}" must be a list of objects`)
  return list.map((given): Data => {
    if (isOfVhost) return { ...given, vhost: vhost ?? given.vhost ?? ROOT }
    const old = items.get(idOf({ section, entry: given }))?.entry
    if (section === 'users') return { ...given, tags: given.tags ?? old?.tags }
    if (section !== 'vhosts') return given
    const { metadata, limits, name, ...beside } = given
    const fields = Object.entries({ ...beside, ...(isMap(metadata) && metadata) }).filter(([, value]) => value != null)
    const all = { ...(old?.metadata as Data), ...Object.fromEntries(fields) }
    return { name, limits, metadata: { ...metadataOf(all), default_queue_type: all.default_queue_type } }
  })
}

/** Stores the implied items that the changes rest on, before them. The untouched `guest` gets each new virtual host. */
function withImplied({ items }: InForce, changes: readonly Change[]): Change[] {
  const subjects = changes.map(({ id, item }) => item ?? items.get(id)!)
  const isGuestImplied = items.get(userId(GUEST))?.isImplied === true
  const storesGuest = isGuestImplied && subjects.some((item) => userOf(item) === GUEST)
  const needed = new Set(changes.flatMap(({ item }) => (item && vhostOf(item) !== ROOT ? vhostId(vhostOf(item)) : [])))
  const first = [...items].flatMap(([id, { isImplied, ...item }]) =>
    isImplied && (needed.has(id) || (storesGuest && userOf(item) === GUEST)) ? { id, item } : [],
  )
  const granted = subjects.flatMap(({ section, entry }): Change[] => {
    if (section !== 'vhosts' || !isGuestImplied || storesGuest) return []
    const item: Item = { ...fullPermissions(GUEST, entry.name as string), isImplied: true }
    return [{ id: idOf(item), item }]
  })
  // The last change of an id counts, at the place of the first.
  return [...new Map([...first, ...changes, ...granted].map((change) => [change.id, change])).values()]
}

function checkCaps({ items, vhosts }: InForce, changes: readonly Change[]): void {
  const added = changes.flatMap(({ id, item }) => (item === undefined || items.has(id) ? [] : item))
  const { storedDefinitions, vhosts: mostVhosts } = LISTENER_LIMITS
  const newVhosts = added.filter(({ section }) => section === 'vhosts').length
  if (newVhosts > 0 && vhosts.size + newVhosts > mostVhosts)
    reject(`Compasso allows at most ${mostVhosts} virtual hosts; delete an unused one`)
  if (added.length > 0 && items.size + added.length > storedDefinitions)
    reject(`Compasso stores at most ${storedDefinitions} users, vhosts, permissions and policies; delete unused ones`)
}
