/** Says why a node is not ready. Its roles only see silence where a peer has another secret or another list. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Config } from '../../platform/config/config.ts'
import { othersOf, type Peer, showPeer } from '../../platform/config/peers.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import { getJson } from '../../platform/net/http.ts'
import { forgottenPeers } from '../../platform/process/peers-note.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { isMap } from '../../protocol/envelope.ts'
import { HEALTH_OFFSETS } from '../../protocol/ports.ts'

/** What a node tells of itself under `/healthz`. All but `server` must be the same on its peers. */
export type Identity = { server: string; peers: string; key: string; access: string }

const EVERY_MS = 4000
const LIMIT_MS = 2000
/** Characters of a peer's list. Two lists may differ only at their ends. */
const MAX_SHOWN = 2000

const portOf = (peer: Peer, { healthPort, portOffset }: Config): number =>
  healthPort - portOffset + peer.offset + HEALTH_OFFSETS.node

/** @throws as `getJson` */
export const askNode = (peer: Peer, config: Config): Promise<unknown> =>
  getJson(`http://${peer.host}:${portOf(peer, config)}/healthz`, LIMIT_MS)

/** Never ends. @param waitsFor the roles that are not ready */
export async function explainWaits(
  config: Config,
  own: Identity,
  logger: Logger,
  waitsFor: () => string[],
): Promise<void> {
  const others = othersOf(config)
  const forgotten = forgottenPeers(config)
  for (let told = ''; ;) {
    const wasReady = waitsFor().length === 0
    await sleep(EVERY_MS)
    if (wasReady || waitsFor().length === 0) {
      told = ''
      continue
    }
    const faults = (await Promise.all(others.map((peer) => faultOf(peer, config, own)))).filter((one) => one !== null)
    if (forgotten !== null) faults.push(`it has no peers, but its folder has run with --peers ${forgotten}`)
    const text = faults.join('; ') || `it waits for its ${waitsFor().join(', ')}`
    if (text !== told && waitsFor().length > 0) logger.warn(`this node is not ready: ${text}`)
    told = text
  }
}

async function faultOf(peer: Peer, config: Config, own: Identity): Promise<string | null> {
  const name = showPeer(peer)
  const port = portOf(peer, config)
  let its: unknown
  try {
    its = await askNode(peer, config)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') return `the name ${peer.host} has no address`
  }
  if (!isMap(its) || its.role !== 'node') return `no node answers at ${peer.host}, port ${port}`
  if (its.key !== own.key) return `${name} has another secret`
  if (its.peers !== own.peers)
    return `${name} has another list of peers, "${escapeControls(String(its.peers).slice(0, MAX_SHOWN))}"`
  if (its.server === own.server) return `${name} runs ${own.server} too; check --name`
  return its.access === own.access ? null : `${name} has another ACCESS`
}
