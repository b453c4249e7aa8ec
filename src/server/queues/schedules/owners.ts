/**
 * A schedule has an owner: the client's key with which it was set. It fires only while that key may still send to its
 * channel. The list of keys is not part of the replicated state, so each server looks the owner up in its own list, and
 * gets the owner's *standing*: allowed, retired, denied, removed or unknown.
 */

import type { ClientKey } from '../../../platform/keys/client-keys.ts'
import type { KeyList } from '../../../platform/keys/list.ts'
import { isRetired, retiredKeyOf } from '../../../platform/keys/retired.ts'
import { ownerOf } from '../../../protocol/forwarding.ts'
import { allows } from '../../../protocol/rights.ts'
import type { Owner, Schedules, Standing } from '../../../services/queues/schedules/state.ts'

/** Looking for a key that the list lacks reads files, so it is repeated only after this time. */
const LOOK_AGAIN_MS = 1000

/** @param list gives undefined until a broker has confirmed it. */
export function judgeOwners(list: () => KeyList | undefined): Schedules['standingOf'] {
  const missedAt = new Map<string, number>()
  const find = (keys: KeyList, { name, key }: Owner): ClientKey | null => {
    if (performance.now() - (missedAt.get(key ?? name) ?? -LOOK_AGAIN_MS) < LOOK_AGAIN_MS) return null
    const found =
      key === undefined ? keys.keys.find((listed) => listed.name === name) : keys.find(Buffer.from(key, 'hex'))
    if (found == null) missedAt.set(key ?? name, performance.now())
    return found ?? null
  }
  const judge = (keys: KeyList, owner: Owner, channel: string): Standing => {
    if (owner.key !== undefined && keys.isRemoved(Buffer.from(owner.key, 'hex'))) return 'removed'
    const found = find(keys, owner)
    if (found === null) return owner.key === undefined ? 'removed' : 'unknown'
    if (found.rights !== undefined && !allows(found.rights, 'send', channel)) return 'denied'
    return isRetired(found) ? 'retired' : 'allowed'
  }
  return (owner, channel) => {
    const keys = list()
    if (keys === undefined) return 'unknown'
    const standing = judge(keys, owner, channel)
    if (standing !== 'unknown') return standing
    const retired = retiredKeyOf(ownerOf(Buffer.from(owner.key!, 'hex')))
    return judge(keys, { ...owner, key: retired.toString('hex') }, channel)
  }
}
