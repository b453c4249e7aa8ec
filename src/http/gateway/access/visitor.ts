/** A *visitor* is a defined user who lacks some rights, so that the routes must mind them. */
import type { ServerResponse } from 'node:http'
import type { FastifyRequest } from 'fastify'
import type { Client } from '../../../client/client.ts'

export type DefinedUser = {
  name: string
  isUnlimited: boolean
  /** An administrator sees the names and figures of all virtual hosts, but not their messages. */
  isAdministrator: boolean
  /** Gives a client that has the user's permissions, for as long as the response lasts. */
  clientFor(response: ServerResponse): Client
}

export type Visitor = Pick<DefinedUser, 'name' | 'isAdministrator'> & { readonly client: Client }

/** The users of RabbitMQ's variables and definitions, and the stored ones. */
export type DefinedUsers = {
  has(name: string): Promise<boolean>
  /** @returns null unless the password is right */
  logIn(name: string, password: string): Promise<{ token: string; expires: number } | null>
  named(name: string): Promise<DefinedUser | undefined>
  /** Resolves when the other functions know of every change that was confirmed before this call. */
  catchUp(signal: AbortSignal): Promise<void>
  ofToken(token: string | undefined): Promise<DefinedUser | undefined>
}

/** access.ts fills this before any route runs. A request that is missing here is not limited by its route. */
export const visitors = new WeakMap<FastifyRequest, Visitor>()

export const seesAllNames = (request: FastifyRequest): boolean => visitors.get(request)?.isAdministrator !== false

/**
 * These routes mind `visitors`, or show no names, or have the listener check the permissions. Any other is closed to
 * visitors, also one that is added later.
 */
const FOR_ALL = ['/rpc', '/events', '/queues', '/queues/of', '/live', '/summary', '/audit', '/amqp/api']
const FOR_ADMINISTRATORS = ['/amqp', '/amqp/close', '/metrics', '/storage']

export const mayVisit = ({ isAdministrator }: DefinedUser, route: string): boolean =>
  FOR_ALL.includes(route) || (isAdministrator && FOR_ADMINISTRATORS.includes(route))
