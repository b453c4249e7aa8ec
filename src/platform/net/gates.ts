/**
 * Decides who may connect to which port. A port with a gate requires a key; the table is in docs/security.md.
 *
 * - P1: only the cluster's own pair opens a port between its processes.
 * - P2: the decision depends on the key alone, never on the address of the other side.
 * - P3: whatever fails while a key is checked, the gate stays closed.
 * - P4: a key that is removed loses its open connections too.
 * - P5: if both sides name a kind of port, a connection opens only if they name the same. The cluster's processes
 *   name it, so their connections cannot be relayed from one kind to another. See ports.ts.
 */
import { everySecond } from '../base/every-second.ts'
import type { Config } from '../config/config.ts'
import { type ClientKey, findClientKey, listClientKeys, listPublicKeys } from '../keys/client-keys.ts'
import type { ClusterKey } from '../keys/cluster-key.ts'
import { fingerprint, type KeyPair } from '../keys/pair.ts'
import type { Audit } from '../logger/audit.ts'
import { PORT_NAMES, type Port } from './ports.ts'

export type Gate = {
  port: Port
  /** The pair with which the port proves that it belongs to the cluster. */
  pair: KeyPair
  /** Whether connections without a key are accepted too. The owner of the port must then limit what they can do. */
  hasGuests?: boolean
  /** @returns why a key may not enter, or null if it may */
  check(publicKey: Buffer): string | null
  /** Records a refusal. @param address null if it is not known */
  onRefused(why: string, address: string | null): void
  /** Registers a function that ends the connections of a removed key. */
  onRemoved?(disconnect: (publicKey: Buffer) => void): void
}

type Owner = { clusterKey: ClusterKey; audit: Audit }

/** The gate of a port between the cluster's processes. @param name the port's name in the log */
export function clusterGate({ clusterKey, audit }: Owner, port: Port, name: string = PORT_NAMES[port]): Gate {
  const pair = clusterKey.credentials
  return {
    port,
    pair,
    check: (publicKey) =>
      publicKey.equals(pair.publicKey) ? null : `key ${fingerprint(publicKey)} is not the cluster's`,
    onRefused: (why, address) => audit('key_refused', `refused ${address ?? 'a connection'} at ${name}: ${why}`),
  }
}

/**
 * The gate of a port for clients, or for the workers of one service.
 * @returns undefined if such ports are open to everybody
 */
export function clientGate(
  owner: Owner & { config: Pick<Config, 'access' | 'keysDir'> },
  port: 'clients' | 'subscribers' | 'workers',
  worker: string | null = null,
): Gate | undefined {
  const { config, audit } = owner
  if (config.access !== 'keys') return undefined
  const gate = clusterGate(owner, port, worker === null ? undefined : `the port for ${worker}`)
  const ownClient = owner.clusterKey.clientCredentials.publicKey
  const listeners: ((publicKey: Buffer) => void)[] = []
  /** The list as it was last seen, by public key. */
  const known = new Map(listClientKeys(config.keysDir).map((key) => [key.publicKey.toString('hex'), key]))
  const tell = (key: ClientKey, what: string): void => {
    if (key.worker === worker) audit('key_changed', `key ${fingerprint(key.publicKey)} of ${key.name} was ${what}`)
  }
  const find = (hex: string): ClientKey | null => {
    if (known.has(hex)) return known.get(hex)!
    const key = findClientKey(config.keysDir, Buffer.from(hex, 'hex'))
    if (key === null) return null
    known.set(hex, key)
    tell(key, 'added')
    return key
  }
  everySecond(() => {
    let listed: Set<string>
    try {
      listed = new Set(listPublicKeys(config.keysDir))
    } catch {
      // A flood of connections can use up the file descriptors. That must not disconnect those who have a key.
      return
    }
    for (const hex of listed) find(hex)
    for (const [hex, key] of known) {
      if (listed.has(hex)) continue
      known.delete(hex)
      tell(key, 'removed')
      for (const disconnect of listeners) disconnect(key.publicKey)
    }
  })
  return {
    ...gate,
    check(publicKey) {
      if (worker === null && publicKey.equals(ownClient)) return null
      const key = find(publicKey.toString('hex'))
      if (key === null) return `key ${fingerprint(publicKey)} is unknown or was removed`
      return key.worker === worker ? null : `key ${fingerprint(publicKey)} is for another port`
    },
    onRemoved: (disconnect) => listeners.push(disconnect),
  }
}
