/** The keys that may own forwardings (protocol/forwarding.ts), with the rights that they have now. */
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { type ClientKey, isRemoved } from '../../platform/keys/client-keys.ts'
import type { SharedKeys } from '../../platform/net/share-keys.ts'
import { isAllowed, type Owned, ownerOf } from '../../protocol/forwarding.ts'
import type { Needs } from '../../protocol/rights.ts'

/** A broker of an older release never gives its list. */
const FIRST_LIST_MS = 5000

/** The owner for which a client declares; undefined for a client without a key. */
export type Declarer = string | undefined

export const ownedBy = (declarer: Declarer): Owned => (declarer === undefined ? {} : { owners: [declarer] })

export class Owners {
  /** How often a key has changed. */
  changes = 0
  /** The virtual host of the current term sets this. */
  onChange: (() => void) | null = null
  readonly #keys = new Map<string, ClientKey>()
  readonly #heard: Promise<void>

  constructor({ list, heard }: SharedKeys) {
    this.#heard = heard
    for (const key of list.keys) this.#keys.set(ownerOf(key.publicKey), key)
    // A binding serves the whole cluster, and would drop messages if it stopped for a file that this host has lost.
    list.onEntry((key) => {
      if (isRemoved(key)) this.#keys.delete(ownerOf(key.publicKey))
      else this.#keys.set(ownerOf(key.publicKey), key)
      this.changes++
      this.onChange?.()
    })
  }

  /** This host's folder may lack a new key, whose bindings would then miss messages. */
  async untilKnown(): Promise<void> {
    await isDoneWithin(this.#heard, FIRST_LIST_MS)
  }

  allow(owned: Owned, needs: Needs): boolean {
    return isAllowed(owned, needs, this.#keys)
  }

  /** The owners after a repeated declaration; the same list if it changes nothing. Removed keys make room. */
  after({ owners }: Owned, needs: Needs, declarer: Declarer): Owned['owners'] {
    if (owners === undefined || declarer === undefined) return undefined
    if (owners.includes(declarer) || !this.allow(ownedBy(declarer), needs)) return owners
    return [...owners.filter((owner) => this.#keys.has(owner)), declarer].sort()
  }
}
