/**
 * Decides who may connect to which port. A port with a gate requires a key; the table is in docs/reference/access.md.
 *
 * - P1: only the cluster's own pair opens a port between its processes.
 * - P2: the decision depends on the key alone, never on the address of the other side.
 * - P3: whatever fails while a key is checked, the gate stays closed.
 * - P4: a key that may no longer enter loses its open connections too.
 * - P5: if both sides name a kind of port, a connection opens only if they name the same. The cluster's processes
 *   name it, so their connections cannot be relayed from one kind to another. See ports.ts.
 */

import type { Door } from '../base/door.ts'
import type { ClientKey } from '../keys/client-keys.ts'
import type { ClusterKey } from '../keys/cluster-key.ts'
import type { KeyList } from '../keys/list.ts'
import { fingerprint, type KeyPair } from '../keys/pair.ts'
import type { Audit } from '../logger/audit.ts'
import type { Logger } from '../logger/logger.ts'
import { createThrottledWarn } from '../logger/throttled-warnings.ts'
import { PORT_NAMES, type Port } from './ports.ts'

export type Gate = {
  port: Port
  /** The pair with which the port proves that it belongs to the cluster. */
  pair: KeyPair
  /** While it is open, connections without a key are accepted. When it closes, they are ended. */
  door?: Door
  /** Whether connections without a key are always accepted. The owner of the port must then limit what they can do. */
  hasGuests?: boolean
  /** @param user see `ActingKey`  @returns why a key may not enter, or null if it may */
  check(publicKey: Buffer, user?: string): string | null
  /** Whether a client may log in with a name and a password. It needs `logIn`. */
  takesPasswords?: boolean
  /**
   * @param password null if the console has checked the login
   * @returns the key that stands for this login from now on, or null if the login is wrong
   * @throws if that cannot be told now
   */
  logIn?(user: string, password: string | null): Promise<Buffer | null>
  /** Records a refusal. @param address null if it is not known */
  onRefused(why: string, address: string | null): void
  /** Registers a function that ends the connections of a key that may no longer enter. */
  onRemoved?(disconnect: (publicKey: Buffer) => void): void
}

export const admitsGuests = ({ door, hasGuests }: Gate): boolean => hasGuests === true || door?.isClosed === false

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

const NOT_CLOSED = 'this port takes keys only with ACCESS=keys, or once the cluster has users'
const MUST_READ_HISTORY = 'is limited, so it must read the history'

/**
 * The gate of a port for clients, or for the workers of one service.
 * @param list undefined with ACCESS=open
 */
export function clientGate(
  owner: Owner & { logger: Logger; door: Door },
  list: KeyList | undefined,
  port: 'clients' | 'subscribers' | 'workers',
  worker: string | null = null,
): Gate {
  const { door } = owner
  const gate = clusterGate(owner, port, worker === null ? undefined : `the port for ${worker}`)
  const ownClient = owner.clusterKey.clientCredentials.publicKey
  const listeners: ((publicKey: Buffer) => void)[] = []
  const whyNot = (key: ClientKey): string | null => {
    if (key.worker !== worker) return 'is for another port'
    // The proxy cannot tell whose subscription it gets.
    return port === 'subscribers' && key.rights !== undefined ? MUST_READ_HISTORY : null
  }
  list?.onChange((key, change) => {
    if (change === 'removed' || whyNot(key) !== null) for (const disconnect of listeners) disconnect(key.publicKey)
  })
  const mention = createThrottledWarn({ warn: (fields, text) => owner.logger.info(fields, text) })
  return {
    ...gate,
    door,
    // The libraries try the proxy with every key, so that refusal is no event for the audit log.
    onRefused: (why, address) => (why.endsWith(MUST_READ_HISTORY) ? mention(why) : gate.onRefused(why, address)),
    check(publicKey) {
      if (worker === null && publicKey.equals(ownClient)) return null
      if (list === undefined || !door.isClosed) return NOT_CLOSED
      const key = list.find(publicKey)
      if (key !== null) return whyNot(key) && `key ${fingerprint(publicKey)} of ${key.name} ${whyNot(key)}`
      const name = list.nameOf(publicKey)
      return `key ${fingerprint(publicKey)} is unknown or was removed${name === undefined ? '' : ` (its name was ${name})`}`
    },
    onRemoved: (disconnect) => listeners.push(disconnect),
  }
}
