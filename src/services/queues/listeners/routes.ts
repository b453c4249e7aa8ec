/**
 * The services that write and list routes, which are named JSON values. The servers replicate this map, so that the
 * next active listener finds it, but do not interpret the values. Only the active listener may write; it proves that
 * with its `term`.
 */
import { z } from 'zod'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { type ErrorCode, refuse } from '../../../protocol/errors.ts'
import { FROZEN } from '../../../protocol/frozen.ts'
import { checkJson } from '../../../protocol/json-values.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { bytesOfJson } from '../../../protocol/payload/text.ts'
import { noteDeclared } from '../../declared.ts'
import { orderedService, readService } from '../../define.ts'
import { ANY_TYPE, name, omissible, optional, optionalText, refusing, whole } from '../../schema.ts'
import { withTerm } from '../../terms.ts'
import { listOf, mapOf } from '../fields.ts'
import type { QueueEvent, RouteState } from '../types.ts'
import { ROUTES_LOG } from './logs.ts'
import { bytesOf, type ListenerState, removeRoute } from './state.ts'

const { routes: ROUTE_LIMITS } = LIMITS

const ROUTES_FULL = `a cluster keeps at most ${FROZEN.routes.count} routes, with ${FROZEN.routes.bytes} bytes together; nothing was changed`

const value = z
  .unknown()
  .check(refusing((given) => (given == null ? null : checkJson('the value', given, ROUTE_LIMITS.value))))
  .optional()
  .meta({ description: 'any JSON value; nil removes the route', type: ANY_TYPE })

type Change = { name: string; value?: unknown }

const isChange = (item: unknown): item is Change => isMap(item) && typeof item.name === 'string'

/** The JSON of each changed route, or null for one that is removed. The last change of a name counts. */
const jsonByName = (changes: readonly Change[]): Map<string, string | null> =>
  new Map(changes.map(({ name, value }) => [name, value == null ? null : JSON.stringify(value)]))

/** Whether the routes would stay within the cluster's limits after these changes. */
function fits({ routes, routeBytes }: RouteState, changed: ReadonlyMap<string, string | null>): boolean {
  let count = routes.size
  let bytes = routeBytes
  for (const [name, json] of changed) {
    const old = routes.get(name)?.json
    count += Number(json !== null) - Number(old !== undefined)
    bytes += (json === null ? 0 : bytesOf(name, json)) - (old === undefined ? 0 : bytesOf(name, old))
  }
  return count <= FROZEN.routes.count && bytes <= FROZEN.routes.bytes
}

/**
 * @contract routes.set
 * Routes are a map that outlives a term, in which the listener stores such things as its bindings. The reply has
 * `status: "OK"`. If the cluster would exceed its limits for routes, the answer is `full`.
 */
export const setRoutes = withTerm(
  orderedService({
    name: 'routes.set',
    summary: 'Sets or removes routes of the active listener, all or none.',
    schema: z.object({
      term: whole(1, Number.MAX_SAFE_INTEGER, "the listener's term"),
      channel: omissible(name('channel', 'the channel that these routes name; they go when it is erased or deleted')),
      routes: listOf(mapOf({ name: name('name', "the route's name"), value }), 'the routes'),
    }),
    log: ROUTES_LOG,
    prepare({ channel, routes }, state: ListenerState, { now }) {
      const body = { op: 'set', now, channel: channel == null ? undefined : state.channels.spelt(channel), routes }
      if (bytesOfJson(body) > ROUTE_LIMITS.requestBytes)
        return {
          refusal: refuse('too_large', `the routes of a request must have at most ${ROUTE_LIMITS.requestBytes} bytes`),
        }
      return fits(state, jsonByName(routes)) ? { body } : { refusal: refuse('full', ROUTES_FULL) }
    },
    describe: (code) => (code === 'full' ? ROUTES_FULL : code),
  }),
)

export function applyRoutes({ n, body: { channel, routes } }: QueueEvent, state: ListenerState): ErrorCode | null {
  if (!Array.isArray(routes) || !routes.every(isChange)) return 'bad_request'
  const changed = jsonByName(routes)
  if (!fits(state, changed)) return 'full'
  // Marks the channel as belonging to an AMQP queue, so that access control can protect it.
  noteDeclared(state, channel)
  for (const [name, json] of changed) {
    removeRoute(state, name)
    if (json === null) continue
    state.routes.set(name, typeof channel === 'string' ? { n, json, channel } : { n, json })
    state.routeBytes += bytesOf(name, json)
  }
  return null
}

/** The bytes that a route needs in a page of the reply, besides its name and value. */
const ROW_BYTES = 100

/**
 * @contract routes
 * The reply has `routes`, each with `name`, `value` and `channel`, and `next`.
 */
export const listRoutes = readService({
  name: 'routes',
  summary: 'The routes of the listeners, oldest first, in pages.',
  largeReplies: true,
  schema: z.object({
    after: optional(0, Number.MAX_SAFE_INTEGER, 'the value of `next` in the previous page'),
    prefix: optionalText(LIMITS.nameLength, 'only the routes whose names begin with this'),
  }),
  read({ after, prefix }, state: RouteState): { data: { routes: Data[]; next: number | null } } {
    const routes: Data[] = []
    let lastPosition = after ?? 0
    let bytes = 0
    for (const [name, { n, json, channel }] of state.routes) {
      if (n <= (after ?? 0) || !name.startsWith(prefix ?? '')) continue
      // `n` numbers the event that set the route. A page never splits an event, so `n` can serve as the cursor.
      if (n > lastPosition && bytes >= ROUTE_LIMITS.requestBytes) return { data: { routes, next: lastPosition } }
      routes.push({ name, channel, value: JSON.parse(json) })
      bytes += ROW_BYTES + bytesOf(name, json)
      lastPosition = n
    }
    return { data: { routes, next: null } }
  },
})
