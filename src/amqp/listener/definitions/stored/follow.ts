/** The users for a process without a term: the console, and a listener that is not active. It only reads. */
import type { Client } from '../../../../client/client.ts'
import { isDoneWithin } from '../../../../platform/base/done-within.ts'
import { DEFINITION_PREFIX, MARKS } from '../../../../protocol/stored-definitions.ts'
import type { User } from '../../access/users.ts'
import { LISTENER_LIMITS } from '../../limits.ts'
import { readRoutes } from '../../saved.ts'
import { type HashSeals, readStored, type Stored } from './format.ts'
import { InForce } from './in-force.ts'
import { userId } from './items.ts'
import { merge, type Settings } from './merge.ts'

/** People need the console most while the servers are in trouble. So after this time, the last reading counts. */
const WAIT_MS = 2000
const DEADLINE_MS = 30_000
/** A reading lasts so long for each item, so its cost per second is the same for any number. */
const FRESH_MS_PER_ITEM = 0.2

export type KnownUsers = {
  users: ReadonlyMap<string, User>
  /** The ids of the items that the settings name. */
  named: ReadonlySet<string>
  /** When a majority was last known to have these users, by `performance.now`. */
  readonly confirmedAt: number
}

export const USER_IN_DOUBT =
  'the cluster does not answer, so only the users of the variables and the definitions file can log in now'

/** D43: whether a majority may have deleted this user long ago. It cannot delete one that the settings name. */
export const isInDoubt = ({ users, named, confirmedAt }: KnownUsers, name: string): boolean =>
  users.has(name) &&
  !named.has(userId(name)) &&
  performance.now() - confirmedAt > LISTENER_LIMITS.management.unconfirmedMs

export type FollowedUsers = {
  /** It never rejects. */
  read(): Promise<KnownUsers>
  /** Takes users that are newer than the last reading. */
  note(known: KnownUsers): void
}

export function usersIn(stored: Stored, settings: Settings): Omit<KnownUsers, 'confirmedAt'> {
  const { items, named } = merge(stored, settings)
  for (const [id, { section }] of items) if (section === 'policies' || section === 'parameters') items.delete(id)
  return { users: new InForce(undefined, items).users, named }
}

export function followUsers(client: Client, settings: Settings, seals: HashSeals): FollowedUsers {
  const usersOf = (stored: Stored, confirmedAt = performance.now()): KnownUsers => ({
    ...usersIn(stored, settings),
    confirmedAt,
  })
  let known: KnownUsers | undefined
  let freshUntil = 0
  let reading: { done: Promise<void>; waitsUntil: number } | null = null

  const read = async (): Promise<void> => {
    const askedAt = performance.now()
    let isStale = false
    const routes = await readRoutes(async (after) => {
      const options = { builtIn: true, deadlineMs: DEADLINE_MS }
      const page = await client.call<string>('routes', { after, prefix: DEFINITION_PREFIX }, options)
      isStale ||= page.stale === true
      return page
    })
    if (isStale && known !== undefined) return
    const stored = readStored(routes, seals)
    known = usersOf(stored, isStale ? Number.NEGATIVE_INFINITY : askedAt)
    freshUntil = performance.now() + FRESH_MS_PER_ITEM * stored.items.size
  }
  const endReading = (): void => {
    reading = null
  }

  const current = async (): Promise<KnownUsers> => {
    if (performance.now() >= freshUntil) {
      reading ??= {
        done: read()
          .catch(() => {})
          .then(endReading),
        waitsUntil: performance.now() + WAIT_MS,
      }
      await isDoneWithin(reading.done, Math.max(0, reading.waitsUntil - performance.now()))
    }
    // D45: until the cluster has answered, it may have users, so nobody has the password `guest` by default.
    return known ?? usersOf({ items: new Map(), marks: new Set([MARKS.hadUsers]) })
  }
  return {
    read: current,
    note(newer) {
      known = newer
    },
  }
}
