/** The keys that may own forwardings (protocol/forwarding.ts), with the rights that they have now. */

import { isDoneWithin } from '../../../platform/base/done-within.ts'
import { Door } from '../../../platform/base/door.ts'
import { type ClientKey, type Entry, isRemoved } from '../../../platform/keys/client-keys.ts'
import { isRetired } from '../../../platform/keys/retired.ts'
import type { SharedKeys } from '../../../platform/net/share-keys.ts'
import { isAllowed, type Owned, ownerOf } from '../../../protocol/forwarding.ts'
import type { Needs } from '../../../protocol/rights.ts'

/** How long a listener waits for a broker's list before it goes by its host's folder. */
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
  /** With the removed keys. */
  readonly #known = new Map<string, Entry>()
  readonly #heard: Promise<void>
  readonly #door: Door

  /** @param door while it is open, keys do not count */
  constructor({ list, heard }: SharedKeys, door = new Door('closed')) {
    this.#heard = heard
    this.#door = door
    door.onClose(() => {
      this.changes++
      this.onChange?.()
    })
    for (const { entry } of list.after(0)) this.#note(entry)
    // A binding serves the whole cluster, and would drop messages if it stopped for a file that this host has lost.
    list.onEntry((entry) => {
      this.#note(entry)
      this.changes++
      this.onChange?.()
    })
  }

  /** A key's own entry counts before its retired one, because another host may not have known of its removal. */
  #note(entry: Entry): void {
    const owner = ownerOf(entry.publicKey)
    const known = this.#known.get(owner)
    if (known !== undefined && !isRetired(known) && isRetired(entry)) return
    this.#known.set(owner, entry)
    if (isRemoved(entry)) this.#keys.delete(owner)
    else this.#keys.set(owner, entry)
  }

  /** The owners that are neither listed nor removed. */
  findLost({ owners = [] }: Owned): string[] {
    return owners.filter((owner) => !this.#known.has(owner))
  }

  /** This host's folder may lack a new key, whose bindings would then miss messages. So that wait has no limit. */
  async untilKnown(owners: readonly string[], ended: AbortSignal): Promise<void> {
    while (this.#door.isClosed && !(await isDoneWithin(this.#heard, FIRST_LIST_MS)))
      if (ended.aborted || owners.every((owner) => this.#known.has(owner))) return
  }

  allow(owned: Owned, needs: Needs): boolean {
    return !this.#door.isClosed || isAllowed(owned, needs, this.#keys)
  }

  /** The owners after a repeated declaration; the same list if it changes nothing. Removed keys make room. */
  after({ owners }: Owned, needs: Needs, declarer: Declarer): Owned['owners'] {
    if (owners === undefined || declarer === undefined) return undefined
    if (owners.includes(declarer) || !this.allow(ownedBy(declarer), needs)) return owners
    return [...owners.filter((owner) => this.#keys.has(owner)), declarer].sort()
  }
}
