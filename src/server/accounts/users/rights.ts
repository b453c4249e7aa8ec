/**
 * Turns RabbitMQ's permissions into rights (A15). A native name belongs to the virtual host `/`, unless it is the hashed
 * name of an AMQP queue.
 */
import type { Access, User } from '../../../amqp/listener/access/users.ts'
import { decodeHashedName, isHashed } from '../../../platform/text/amqp-names.ts'
import type { AmqpName } from '../../../protocol/console/amqp.ts'
import { NO_RIGHTS, type Right, type UserRights } from '../../../protocol/rights.ts'
import { isDeclaredChannel } from '../../../services/declared.ts'
import type { State } from '../../../services/index.ts'
import { findQueue } from '../../../services/queues/fields.ts'

const ROOT = '/'
const DEFAULT_EXCHANGE = 'amq.default'
const MAX_REMEMBERED = 10_000
const ACCESS: Readonly<Record<Right, Access>> = { send: 'write', work: 'read', read: 'read', manage: 'configure' }

/** The listener's hidden queues have messages of many others, so no permission covers them. */
const isHidden = ({ name }: AmqpName): boolean => name.includes('\r') || name === 'amq.delayed'

/** A hashed name has only the beginning of a long name, so the queue's route must tell the rest. */
function findInRoutes({ routes }: State, native: string): AmqpName | undefined {
  for (const { json } of routes.values()) {
    if (!json.includes(native.slice(-16))) continue
    const stored = JSON.parse(json)
    const { kind, queue, name } = stored.kind === 'vhost' ? stored.route : stored
    if (kind === 'queue' && queue === native) return { vhost: stored.vhost ?? ROOT, name }
  }
  return undefined
}

/**
 * @param looksDefined whether a name looks like that of a defined user
 * @returns a function that gives the rights of a user. They follow the current state.
 */
export function createRights(
  currentState: () => State | null,
  looksDefined: (state: State, name: string) => boolean,
): (user: User) => UserRights {
  // A hash never stands for another name.
  const remembered = new Map<string, AmqpName>()
  const amqpNameOf = (state: State, native: string): AmqpName | undefined => {
    if (!isHashed(native)) return { vhost: ROOT, name: native }
    if (remembered.has(native)) return remembered.get(native)
    const found = decodeHashedName(native) ?? (state.channels.has(native) ? findInRoutes(state, native) : undefined)
    if (found === undefined || isHidden(found)) return undefined
    if (remembered.size >= MAX_REMEMBERED) remembered.clear()
    remembered.set(native, found)
    return found
  }
  const permits = (user: User, state: State, right: Right, native: string): boolean => {
    const queue = amqpNameOf(state, native)
    const matches = queue && user.permissions.get(queue.vhost)?.patterns[ACCESS[right]]
    if (matches === undefined) return false
    if (right !== 'send') return matches(queue!.name)
    // In RabbitMQ, `write` for a queue only allows binding it.
    return matches(DEFAULT_EXCHANGE) || (!isDeclaredChannel(state, native) && matches(queue!.name))
  }
  return (user) => ({
    ...NO_RIGHTS,
    permits(right, name) {
      const state = currentState()
      if (state === null || !permits(user, state, right, name)) return false
      const queue = right === 'send' ? undefined : findQueue(state, name)
      if (queue === undefined) return true
      // Otherwise, whoever may configure a channel could read it through a queue of its own.
      const reached = right === 'work' ? [queue.name, queue.channel.name] : [queue.name]
      return reached.every((one) => one === name || permits(user, state, right, one))
    },
    mayActAs(name) {
      const state = currentState()
      return name === user.name || (state !== null && !looksDefined(state, name))
    },
  })
}
