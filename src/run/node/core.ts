/** The roles of a node's main thread. */
import { startBroker } from '../../broker/start.ts'
import type { Config } from '../../platform/config/config.ts'
import { showPeer } from '../../platform/config/peers.ts'
import type { DirectServer } from '../../protocol/direct-link.ts'
import { startProxy } from '../../proxy/start.ts'
import { startRef } from '../../ref/start.ts'
import { startServer } from '../../server/server.ts'
import type { Roles } from './roles.ts'

export type Bound = Pick<Config, 'brokerUrls' | 'brokerBackUrls' | 'proxyInUrls' | 'proxyOutUrls'> & { refUrl?: string }

export type CoreOptions = {
  hasRef: boolean
  /** Gets the addresses of the other roles before the server starts. @returns what the server must be told of them */
  onBound(bound: Bound): Partial<Config>
  /** As for `startProxy`. */
  onPublishers?: (count: number) => void
}

/** @returns the server's end of the direct link, for a listener in this thread */
export async function startCore(roles: Roles, { hasRef, onBound, onPublishers }: CoreOptions): Promise<DirectServer> {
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
  const server = await roles.open('server', changes)
  const ownBroker = { ...broker, url: ownBrokerUrl(server.config) ?? broker.servers }
  return (await startServer(server, ownBroker)).direct
}

/** The address at which servers reach this node's broker. A temporary cluster has no peers. */
function ownBrokerUrl({ peers, peerName, brokerBackPort }: Config): string | undefined {
  const self = peers.find((peer) => peerName === null || peerName === showPeer(peer))
  return self && `tcp://${self.host}:${brokerBackPort}`
}
