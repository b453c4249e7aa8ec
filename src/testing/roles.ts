/**
 * Starts all roles in this process. Each binds ports that the system chooses, and the server is then told which. So no
 * port is ever looked for and bound later, and two clusters cannot get the same one.
 */
import { startBroker } from '../broker/start.ts'
import type { Addresses } from '../cluster/temporary/cluster.ts'
import type { Config } from '../platform/config/config.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { startProxy } from '../proxy/start.ts'
import { startRef } from '../ref/start.ts'
import { startServer } from '../server/server.ts'

const ANY_PORTS: Partial<Config> = { brokerPort: 0, brokerBackPort: 0, proxyInPort: 0, proxyOutPort: 0, refPort: 0 }

/** Resolves when the server is ready, and connected to the broker and the proxy. */
export async function startRoles(context: RoleContext): Promise<Addresses> {
  const awaited: Promise<void>[] = []
  /** @returns a function to call with whether one more condition of readiness is met */
  const condition = (): ((isMet: boolean) => void) => {
    let meet: () => void
    awaited.push(new Promise((resolve) => (meet = resolve)))
    return (isMet) => isMet && meet()
  }
  const role = (config: Partial<Config>): RoleContext => ({
    ...context,
    config: { ...context.config, ...config },
    setHealth: condition(),
  })

  const hasPublisher = condition()
  const proxy = await startProxy(role(ANY_PORTS), (count) => hasPublisher(count > 0))
  const broker = await startBroker(role(ANY_PORTS))
  const refUrl = await startRef(role(ANY_PORTS))
  await startServer(
    role({
      refUrl,
      brokerUrls: [broker.clients],
      brokerBackUrls: [broker.servers],
      proxyInUrls: [proxy.publishers],
      proxyOutUrls: [proxy.subscribers],
    }),
  )
  await Promise.all(awaited)
  return { broker: broker.clients, proxy: proxy.subscribers }
}
