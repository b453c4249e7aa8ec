/** The roles of a node's main thread. */
import { startBroker } from '../broker/start.ts'
import type { Config } from '../platform/config/config.ts'
import { startProxy } from '../proxy/start.ts'
import { startRef } from '../ref/start.ts'
import { startServer } from '../server/server.ts'
import type { Roles } from './roles.ts'

export type Bound = Pick<Config, 'brokerUrls' | 'brokerBackUrls' | 'proxyInUrls' | 'proxyOutUrls'> & { refUrl?: string }

export type CoreOptions = {
  hasRef: boolean
  /** Gets the addresses of the other roles before the server starts. @returns what the server must be told of them */
  onBound(bound: Bound): Partial<Config>
  /** As for `startProxy`. */
  onPublishers?: (count: number) => void
}

export async function startCore(roles: Roles, { hasRef, onBound, onPublishers }: CoreOptions): Promise<void> {
  const [broker, proxy, refUrl] = await Promise.all([
    roles.open('broker').then(startBroker),
    roles.open('proxy').then((context) => startProxy(context, onPublishers)),
    hasRef ? roles.open('ref').then(startRef) : undefined,
  ])
  const changes = onBound({
    brokerUrls: [broker.clients],
    brokerBackUrls: [broker.servers],
    proxyInUrls: [proxy.publishers],
    proxyOutUrls: [proxy.subscribers],
    ...(refUrl !== undefined && { refUrl }),
  })
  await startServer(await roles.open('server', changes))
}
