/**
 * Seals what servers send each other through the proxy, where anybody may listen.
 *
 * - B1: without the cluster's key, nobody can read a box, change it, or make one.
 * - B2: a box opens only for its receiver, as from its sender, and for its purpose. All three are part of its key.
 * - B3: a box opens once, and not after a later one. That also drops the copies that come through several proxies.
 *
 * An instance is the name of one run of a process, so no key and number are used twice, even after a restart.
 */
import type { ClusterKey } from '../../../platform/keys/cluster-key.ts'
import { seal, TAG_BYTES, unseal } from '../../../platform/net/zmtp/box.ts'
import type { Instance } from '../../../protocol/replica.ts'
import type { Sealed } from '../../../protocol/route.ts'

const NONCE_BYTES = 24

export type Sealer = {
  /** Seals the parts as one content. Boxes get consecutive numbers. */
  seal(to: Instance, ...parts: Uint8Array[]): Sealed
  /** @returns the content, or why there is none */
  open(sealed: Sealed): Buffer | 'old' | 'forged'
}

export function createSealer(clusterKey: ClusterKey, own: Instance, purpose: 'call' | 'message'): Sealer {
  const keyOf = (from: Instance, to: Instance): Buffer =>
    clusterKey.secretFor(JSON.stringify(['route', purpose, from, to]))
  /** The last number of each sender. Only a genuine box adds an entry, and B3 needs it for good. */
  const opened = new Map<Instance, number>()
  let made = 0
  return {
    seal(to, ...parts) {
      const box = Buffer.concat([Buffer.alloc(TAG_BYTES), ...parts])
      made++
      return { instance: own, number: made, box: seal(box, nonceOf(made), keyOf(own, to)) }
    },
    open({ instance, number, box }) {
      if (number <= (opened.get(instance) ?? 0)) return 'old'
      const content = unseal(Buffer.from(box), nonceOf(number), keyOf(instance, own))
      if (content === null) return 'forged'
      opened.set(instance, number)
      return content
    },
  }
}

function nonceOf(number: number): Buffer {
  const nonce = Buffer.alloc(NONCE_BYTES)
  nonce.writeBigUInt64BE(BigInt(number), NONCE_BYTES - 8)
  return nonce
}
