/** The defined users as a server knows them. This file loads the listener's readers, so it is imported on demand. */
import { hasPassword, type User } from '../../../amqp/listener/access/users.ts'
import { readSettings } from '../../../amqp/listener/definitions/load.ts'
import { usersIn } from '../../../amqp/listener/definitions/stored/follow.ts'
import { createHashSeals, readStored } from '../../../amqp/listener/definitions/stored/format.ts'
import { NO_SETTINGS } from '../../../amqp/listener/definitions/stored/merge.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import type { Rights } from '../../../protocol/rights.ts'
import { DEFINITION_PREFIX, MARKS } from '../../../protocol/stored-definitions.ts'
import type { State } from '../../../services/index.ts'
import { lookOf } from '../../../services/look-alikes.ts'
import { countDefinitionChanges } from '../../../services/queues/listeners/state.ts'
import { createRights } from './rights.ts'

export type DefinedUser = {
  /** For `guest` while its password is `guest`, or that of the account with this name. */
  isBuiltIn: boolean
  hasPassword(password: string): boolean
  /** Null if it has all. */
  rights: Rights | null
}

export type DefinedUsers = {
  /** Whether the variables or the file name a user. */
  areInSettings: boolean
  /** The same object until a definition changes. */
  find(state: State, name: string): DefinedUser | undefined
}

/** The users by their names, and the looks of those names. */
type Defined = { users: ReadonlyMap<string, User>; looks: ReadonlySet<string> }

export function loadDefinedUsers(
  { config, clusterKey, logger }: Pick<RoleContext, 'config' | 'clusterKey' | 'logger'>,
  currentState: () => State | null,
): DefinedUsers {
  const read = readSettings(config)
  if ('problem' in read) logger.warn(`only stored users can log in at the broker: ${read.problem}`)
  const settings = 'problem' in read ? NO_SETTINGS : read.settings
  const seals = createHashSeals(clusterKey)
  const rightsOf = createRights(currentState, (state, name) => definedIn(state).looks.has(lookOf(name)))
  const found = new WeakMap<User, DefinedUser>()
  let known: (Defined & { routes: State['routes']; changes: number }) | undefined
  const definedIn = (state: State): Defined => {
    const [{ routes }, changes] = [state, countDefinitionChanges(state)]
    if (known?.routes === routes && known.changes === changes) return known
    const values = [...routes].flatMap(([name, { json }]) =>
      name.startsWith(DEFINITION_PREFIX) ? JSON.parse(json) : [],
    )
    const stored = readStored(values, seals)
    // A file that cannot be read may have users, so nobody has the password `guest` by default.
    if ('problem' in read) stored.marks.add(MARKS.hadUsers)
    const { users } = usersIn(stored, settings)
    known = { routes, changes, users, looks: new Set([...users.keys()].map(lookOf)) }
    return known
  }
  return {
    areInSettings: 'problem' in read || settings.items.some(({ section }) => section === 'users'),
    find(state, name) {
      const user = definedIn(state).users.get(name)
      if (user === undefined) return undefined
      if (!found.has(user))
        found.set(user, {
          isBuiltIn: user.isBuiltIn === true,
          hasPassword: (password) => hasPassword(user, password),
          rights: user.isUnlimited ? null : rightsOf(user),
        })
      return found.get(user)
    },
  }
}
