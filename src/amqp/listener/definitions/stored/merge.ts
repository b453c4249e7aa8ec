/** D41: which items are in force, given what the cluster has stored and what this start's settings name. */
import { quote } from '../../../../protocol/errors.ts'
import { MARKS, type Mark } from '../../../../protocol/stored-definitions.ts'
import { ROOT } from '../../saved.ts'
import type { Stored } from './format.ts'
import {
  bareVhost,
  fullPermissions,
  GUEST,
  haveSamePassword,
  type Item,
  type Items,
  idOf,
  isPasswordOf,
  limitsGuest,
  userId,
  userOf,
  vhostId,
  vhostOf,
} from './items.ts'

/** What the variables and the definitions file say. */
export type Settings = {
  /** One of the file comes after one of the variables that it replaces. */
  items: readonly Item[]
  hasFile: boolean
  /** The user of RABBITMQ_DEFAULT_USER, if RABBITMQ_DEFAULT_PASS is missing. */
  withoutPassword?: string | undefined
}

export const NO_SETTINGS: Settings = { items: [], hasFile: false }

export type Merged = Stored & {
  /** The ids of the items that the settings name. */
  named: Set<string>
  /** Which settings are missing, so that stored items stand in for them. */
  missing: string | null
}

const isUser = ({ section }: Item): boolean => section === 'users'
const hasGuestPassword = (user: Item): boolean => user.isBuiltIn === true || isPasswordOf(user, GUEST)

/** Whether the password `guest`, which stands in for a missing one, would open what is closed. */
function wouldOpen({ items, marks }: Stored, name: string): boolean {
  const same = items.get(userId(name))
  if (same !== undefined) return !hasGuestPassword(same)
  const isGuestGone = marks.has(MARKS.hadUsers) || marks.has(MARKS.lostGuest)
  return isGuestGone && ![...items.values()].filter(isUser).some(hasGuestPassword)
}

/** @param routedVhosts the virtual hosts that have routes, and so exist in any case */
export function merge(stored: Stored, settings: Settings, routedVhosts: Iterable<string> = []): Merged {
  const { withoutPassword, hasFile } = settings
  const given: Items = new Map(settings.items.map((item) => [idOf(item), item]))
  const lacksPassword =
    given.get(userId(withoutPassword))?.source === 'variables' && wouldOpen(stored, withoutPassword!)
  for (const [id, item] of given)
    if (lacksPassword && item.source === 'variables' && userOf(item) !== undefined) given.delete(id)
  const hasUsers = [...given.values()].some(isUser)
  // The users themselves do not tell this, because a new password makes one the operator's own.
  const lacksUsers = !hasUsers && stored.marks.has(MARKS.hadUsers)
  const endsBuiltIn = hasUsers && stored.items.get(userId(GUEST))?.isBuiltIn === true
  const stays = (item: Item): boolean => {
    if (item.source === 'variables') return lacksUsers || lacksPassword
    if (item.source === 'file') return lacksUsers && (!hasFile || userOf(item) !== undefined)
    return !(endsBuiltIn && userOf(item) === GUEST)
  }

  const items: Items = new Map([...stored.items].filter(([, item]) => stays(item)))
  for (const [id, item] of given) items.set(id, overlay(item, stored.items.get(id)))
  const marks = new Set<Mark>(stored.marks)
  if (hasUsers) marks.add(MARKS.hadUsers)
  if (lacksUsers || lacksPassword) marks.add(MARKS.provisioned)
  if (items.get(userId(GUEST))?.isBuiltIn && [...items.values()].some(limitsGuest)) marks.add(MARKS.limitedGuest)
  dropOrphans(items)
  addImplied(items, marks, routedVhosts)
  const missing = lacksPassword
    ? `RABBITMQ_DEFAULT_PASS is missing for ${quote(withoutPassword)}`
    : lacksUsers
      ? 'neither RABBITMQ_DEFAULT_USER nor AMQP_DEFINITIONS names a user any more'
      : null
  return { items, marks, named: new Set(given.keys()), missing }
}

/** An unchanged password keeps its salt, so that a start writes nothing. */
function overlay(given: Item, old: Item | undefined): Item {
  if (old === undefined) return given
  const item = old.hash !== undefined && haveSamePassword(given, old) ? { ...given, hash: old.hash } : given
  const keepsEntry = given.source === 'variables' && !old.isDeleted && (old.isChanged || isOperatorsOwn(old))
  return keepsEntry ? { ...item, entry: old.entry, isChanged: true } : item
}

/** The variables name a virtual host, but not its description or its default type of queue. */
const isOperatorsOwn = ({ section, source }: Item): boolean => section === 'vhosts' && source === undefined

/** Permissions end with their user. A virtual host that has left the settings stays for the items that it has. */
function dropOrphans(items: Items): void {
  for (const [id, item] of items) {
    if (item.section === 'users' || item.section === 'vhosts') continue
    const [user, vhost] = [userOf(item), vhostOf(item) as string]
    const host = items.get(vhostId(vhost))
    if (host?.isDeleted || (user !== undefined && !items.has(userId(user)))) items.delete(id)
    else if (host === undefined && vhost !== ROOT) items.set(vhostId(vhost), bareVhost(vhost))
  }
}

function addImplied(items: Items, marks: ReadonlySet<Mark>, routedVhosts: Iterable<string>): void {
  const imply = (item: Item): unknown => items.has(idOf(item)) || items.set(idOf(item), { ...item, isImplied: true })
  for (const name of [ROOT, ...routedVhosts]) imply(bareVhost(name))
  if (marks.has(MARKS.hadUsers) || marks.has(MARKS.lostGuest) || items.has(userId(GUEST))) return
  imply({ section: 'users', entry: { name: GUEST, tags: ['administrator'] }, isBuiltIn: true })
  for (const { section, entry, isDeleted } of [...items.values()])
    if (section === 'vhosts' && !isDeleted) imply(fullPermissions(GUEST, entry.name as string))
}
