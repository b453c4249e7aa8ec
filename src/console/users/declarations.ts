/** Finds out from the listener's routes which AMQP queue each native queue is. */
import { isHidden } from '../../amqp/listener/queues/role.ts'
import { ROOT, readRoutes } from '../../amqp/listener/saved.ts'
import type { WaitOptions } from '../../client/calls/requests.ts'
import type { Client } from '../../client/client.ts'
import { shared } from '../../platform/base/shared.ts'

/** A reading lasts so long for each route, so its cost per second is the same for any number. */
const FRESH_MS_PER_ROUTE = 0.2
const BUILT_IN: WaitOptions = { builtIn: true }

export type Declaration = { vhost: string; name: string }
/** By native name. @throws {CallError} */
export type Declarations = () => Promise<ReadonlyMap<string, Declaration>>

export function followDeclarations(client: Client): Declarations {
  let known = new Map<string, Declaration>()
  let freshUntil = 0
  return shared(async () => {
    if (performance.now() < freshUntil) return known
    const routes = await readRoutes((after) => client.call<string>('routes', { after }, BUILT_IN))
    known = new Map()
    // The queue of delays, and a channel with another name, hold messages that one queue's permissions do not cover.
    for (const route of routes)
      if (route.kind === 'queue' && !isHidden(route.name) && route.queue === route.channel)
        known.set(route.queue, { vhost: route.vhost ?? ROOT, name: route.name })
    freshUntil = performance.now() + FRESH_MS_PER_ROUTE * routes.length
    return known
  })
}
