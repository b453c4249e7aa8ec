/** With ACCESS=passwords, the port for clients admits everybody, and tells the servers who is an anonymous client. */
import { createHash } from 'node:crypto'
import { clusterGate, type Gate } from '../platform/net/gates.ts'
import type { Peer } from '../platform/net/zmtp/zmtp.ts'
import { isLoopback } from '../platform/process/open-ports.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { writeCaller } from '../protocol/caller.ts'
import { ANONYMOUS_CALLER } from '../protocol/rights.ts'
import { type Callers, NO_CALLERS } from './callers.ts'

export type AnonymousClients = {
  gate: Gate
  callers: Callers
  /**
   * Gives an anonymous client's connection the key with which the gateway speaks for anonymous clients. Call it before
   * each request.
   */
  mark(peer: Peer): void
  /** A client may choose its identity as on an open port, but an anonymous client cannot take that of a local one. */
  identityOf(peer: Peer): Buffer
}

export function admitAnonymousClients(context: RoleContext): AnonymousClients {
  const ownKey = context.clusterKey.clientCredentials.publicKey
  const anonymousKey = context.clusterKey.anonymousCredentials.publicKey
  const anonymousCaller = { ...ANONYMOUS_CALLER, frame: writeCaller(ANONYMOUS_CALLER) }
  const check = (key: Buffer): string | null =>
    key.equals(ownKey) || key.equals(anonymousKey) ? null : "it has a client's key, which works only with ACCESS=keys"
  return {
    gate: { ...clusterGate(context, 'clients'), hasGuests: true, check },
    callers: { ...NO_CALLERS, of: (key) => (key === null || key.equals(ownKey) ? null : anonymousCaller) },
    identityOf: ({ address, identity }) =>
      isLoopback(address ?? '') ? identity : createHash('sha256').update(identity).digest(),
    mark(peer) {
      if (peer.publicKey === null && !isLoopback(peer.address ?? '')) peer.publicKey = anonymousKey
    },
  }
}
