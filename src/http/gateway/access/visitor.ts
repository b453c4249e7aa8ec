/**
 * A *visitor* is a caller whose rights the routes must mind: an anonymous client, or a defined user who lacks some
 * rights.
 */
import type { FastifyRequest } from 'fastify'
import type { Client } from '../../../client/client.ts'

export type Visitor = {
  /** It makes calls with the visitor's rights. */
  client: Pick<Client, 'call'>
  /** An administrator sees the names and figures of all virtual hosts, but not their messages. */
  isAdministrator: boolean
  /** For `/events`, if the gateway's own client would show too much. */
  subscriber?: Client
}

export type DefinedUser = Visitor & { name: string; isUnlimited: boolean; mayRead(channel: unknown): Promise<boolean> }

/** The users of RabbitMQ's variables and definitions, and the stored ones. */
export type DefinedUsers = {
  has(name: string): Promise<boolean>
  /** @returns null unless the password is right */
  logIn(name: string, password: string): Promise<{ token: string; expires: number } | null>
  named(name: string): Promise<DefinedUser | undefined>
  ofToken(token: string | undefined): Promise<DefinedUser | undefined>
}

/** access.ts fills this before any route runs. A request that is missing here is not limited by its route. */
export const visitors = new WeakMap<FastifyRequest, Visitor>()

export const isDefinedUser = (visitor: Visitor): visitor is DefinedUser => 'name' in visitor

export const seesAllNames = (request: FastifyRequest): boolean => visitors.get(request)?.isAdministrator !== false

/** These routes mind `visitors`, or show no names. Any other is closed to visitors, also one that is added later. */
const FOR_ALL = ['/rpc', '/events', '/queues', '/queues/of', '/live', '/summary', '/audit']
/** The listener checks the permissions of these. */
const FOR_USERS = ['/amqp/api']
const FOR_ADMINISTRATORS = ['/amqp', '/amqp/close']
/** These also show native queues and channels, which only ACCESS=passwords opens to visitors. */
const WITHOUT_KEYS = { all: ['/metrics'], administrators: ['/logs', '/storage'] }

export function mayVisit(visitor: Visitor, route: string, hidesNativeQueues: boolean): boolean {
  const { isAdministrator } = visitor
  if (FOR_USERS.includes(route)) return isDefinedUser(visitor)
  if (FOR_ALL.includes(route) || (isAdministrator && FOR_ADMINISTRATORS.includes(route))) return true
  if (hidesNativeQueues) return false
  return WITHOUT_KEYS.all.includes(route) || (isAdministrator && WITHOUT_KEYS.administrators.includes(route))
}
