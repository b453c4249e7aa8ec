/**
 * Keeps the stored AMQP users closed whom a lost line of `routes.jsonl` may have deleted or restricted (N6). The
 * listener's `definitions/stored/format.ts` writes these routes. A later line replaces a route as a whole, and so does
 * the next start for whatever the variables or the definitions file name.
 */
import { type Data, isMap } from '../../protocol/envelope.ts'
import { DEFINITION_KIND, DEFINITION_PREFIX, type Mark } from '../../protocol/stored-definitions.ts'
import type { State } from '../../services/index.ts'
import { bytesOf } from '../../services/queues/listeners/state.ts'

const NO_RIGHTS = { configure: '^$', write: '^$', read: '^$' }

/** What an operator must set again. */
export type Locked = { users: string[]; permissions: { user: string; vhost: string }[] }

export class AmqpUserLocks {
  readonly #state: State
  readonly #marks: readonly Mark[]
  /** The value that each locked route has got, by its name. */
  readonly #locked = new Map<string, Data>()

  /** @param marks those of which the folder has a copy */
  constructor(state: State, marks: readonly Mark[]) {
    this.#state = state
    this.#marks = marks
  }

  /** Call this at a lost line, with its position. It may have changed any user or permission. */
  lockAll(position: number): void {
    for (const mark of this.#marks) this.#set(mark, { kind: DEFINITION_KIND, mark }, position)
    for (const [name, { json }] of this.#state.routes) {
      const value: unknown = name.startsWith(DEFINITION_PREFIX) ? JSON.parse(json) : null
      const locked = isMap(value) ? this.#lockedFormOf(value) : null
      if (locked === null) continue
      this.#set(name, locked, position)
      this.#locked.set(name, locked)
    }
  }

  /** Leaves out what a later line has set, and what the settings give anew. */
  list(): Locked {
    const items = [...this.#locked].flatMap(([name, value]): Data[] => {
      const isGivenAnew = value.source !== undefined && !(value.section === 'permissions' && value.isChanged)
      return !isGivenAnew && this.#state.routes.get(name)?.json === JSON.stringify(value) ? [value] : []
    })
    const entriesOf = (section: string): Data[] =>
      items.filter((item) => item.section === section).map(({ entry }) => entry as Data)
    return {
      users: entriesOf('users').map(({ name }) => String(name)),
      permissions: entriesOf('permissions').map(({ user, vhost }) => ({ user: String(user), vhost: String(vhost) })),
    }
  }

  /** A user without a hash cannot log in. The built-in `guest` has none, and ends only with a mark. */
  #lockedFormOf(value: Data): Data | null {
    const { sealed: _, isBuiltIn, ...withoutPassword } = value
    if (value.section === 'users') return isBuiltIn && this.#marks.length === 0 ? null : withoutPassword
    return value.section === 'permissions' ? { ...value, entry: { ...(value.entry as Data), ...NO_RIGHTS } } : null
  }

  /** A route keeps its place, because the routes are listed in the order of their positions. */
  #set(name: string, value: Data, position: number): void {
    const state = this.#state
    const [old, json] = [state.routes.get(name), JSON.stringify(value)]
    state.routes.set(name, { n: old?.n ?? position, json })
    state.routeBytes += bytesOf(name, json) - (old === undefined ? 0 : bytesOf(name, old.json))
  }
}
