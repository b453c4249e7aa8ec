/**
 * What the replicated state keeps for AMQP listeners, apart from the queues: the term and the routes. `routeBytes` is
 * the total size of the routes, which is limited.
 */
import { DEFINITION_PREFIX } from '../../../protocol/stored-definitions.ts'
import type { QueueState, RouteState, Term } from '../types.ts'

export const NO_TERM: Term = { n: 0, name: '', address: '', challengedAt: 0 }

export type ListenerState = QueueState & RouteState

export const createListeners = (): RouteState & { term: Term } => ({ term: NO_TERM, routes: new Map(), routeBytes: 0 })

export const bytesOf = (name: string, json: string): number => Buffer.byteLength(name) + Buffer.byteLength(json)

const definitionChanges = new WeakMap<RouteState['routes'], number>()

/** It rises whenever a route of the definitions is set or removed, and is no part of the replicated state. */
export const countDefinitionChanges = ({ routes }: RouteState): number => definitionChanges.get(routes) ?? 0

export function removeRoute(state: RouteState, name: string): void {
  if (name.startsWith(DEFINITION_PREFIX)) definitionChanges.set(state.routes, countDefinitionChanges(state) + 1)
  const route = state.routes.get(name)
  if (route !== undefined) state.routeBytes -= bytesOf(name, route.json)
  state.routes.delete(name)
}

/** Removes the routes that name a channel, when that channel is erased or deleted. */
export function forgetRoutes(state: RouteState, channel: string): void {
  for (const [name, route] of state.routes) if (route.channel === channel) removeRoute(state, name)
}
