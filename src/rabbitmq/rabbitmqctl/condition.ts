/** Reads the condition of this node and its peers from their health ports. */

import type { Config } from '../../platform/config/config.ts'
import { othersOf, type Peer, reachable, showPeer } from '../../platform/config/peers.ts'
import { getJson } from '../../platform/net/http.ts'
import { healthPortOf } from '../../platform/process/health-ports.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { LACKS_TLS } from '../../protocol/listener-health.ts'
import { HEALTH_OFFSETS } from '../../protocol/ports.ts'
import { type Call, unavailable } from './call.ts'

type Role = keyof typeof HEALTH_OFFSETS

type Asker = Pick<Call, 'config' | 'token'>

const OWN_LIMIT_MS = 10_000
/** A dead peer must not use up the time limit of this node's health check. */
const PEER_LIMIT_MS = 1500

/** @param peer by default this node */
export function healthUrl(config: Config, role: Role, peer?: Peer): string {
  if (peer === undefined) return `http://${reachable(config.bindHost)}:${healthPortOf(config, role)}`
  return `http://${peer.host}:${config.healthPort - config.portOffset + peer.offset + HEALTH_OFFSETS[role]}`
}

/** A silent peer gives an empty map. @throws {CommandError} if a role of this node is silent */
async function ask(config: Config, role: Role, path: string, peer?: Peer, token?: string): Promise<Data> {
  const limitMs = peer === undefined ? OWN_LIMIT_MS : PEER_LIMIT_MS
  const answer = await getJson(healthUrl(config, role, peer) + path, limitMs, token).catch(() => null)
  if (isMap(answer)) return answer
  if (peer === undefined) throw unavailable(`this node's ${role} does not answer`)
  return {}
}

/** The listener is asked too, because only it knows whether it can serve clients now. @throws {CommandError} */
export async function requireServing(config: Config): Promise<void> {
  const { ready, waitsFor, noListener } = await ask(config, 'node', '/healthz')
  if (noListener !== undefined) throw unavailable(`${LACKS_TLS.found}; ${LACKS_TLS.next}`)
  if (config.amqpPort === null) throw unavailable('there is no AMQP listener, because of AMQP_PORT=off')
  if (ready !== true) {
    const roles = (waitsFor as string[]).join(', ')
    throw unavailable(
      roles ? `this node is not ready: it waits for its ${roles}; see its log` : 'this node is stopping',
    )
  }
  const listener = await ask(config, 'listener', '/healthz')
  if (listener.ready !== true) throw unavailable(`this node is not ready: ${listener.why}`)
}

/** What blocks publishers on a node, in RabbitMQ's words. @param peer by default this node */
export async function alarmsOf({ config, token }: Asker, name: string, peer?: Peer): Promise<string[]> {
  const [server, listener] = await Promise.all([
    ask(config, 'server', '/metrics.json', peer, token),
    ask(config, 'listener', '/healthz', peer),
  ])
  return [
    ...(server.disk_full === 1 ? [`Free disk space alarm on node ${name}`] : []),
    ...(listener.lowOnMemory === true ? [`Memory alarm on node ${name}`] : []),
  ]
}

/** The version of RabbitMQ that the cluster follows. Unless the settings name it, only the active listener knows it. */
export async function followedVersion(config: Config): Promise<string | undefined> {
  const known = config.amqpDefaults.version ?? (await ask(config, 'listener', '/healthz')).follows
  if (typeof known === 'string') return known
  const peers = await Promise.all(othersOf(config).map((peer) => ask(config, 'listener', '/healthz', peer)))
  return peers.map(({ follows }) => follows).find((follows) => typeof follows === 'string')
}

const isRunning = async (config: Config, peer?: Peer): Promise<boolean> =>
  (await ask(config, 'server', '/healthz', peer)).ready === true

export const countRunning = async (config: Config): Promise<number> =>
  (await Promise.all([undefined, ...othersOf(config)].map((peer) => isRunning(config, peer)))).filter(Boolean).length

/** All nodes, this one first. */
export function readNodes(
  asker: Asker,
  ownName: string,
): Promise<{ name: string; isRunning: boolean; alarms: string[] }[]> {
  const { config } = asker
  return Promise.all(
    [undefined, ...othersOf(config)].map(async (peer) => {
      const name = peer === undefined ? ownName : `rabbit@${showPeer(peer)}`
      const [runs, alarms] = await Promise.all([isRunning(config, peer), alarmsOf(asker, name, peer)])
      return { name, isRunning: runs, alarms }
    }),
  )
}
