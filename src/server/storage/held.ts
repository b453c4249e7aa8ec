/** Finds the queues that hold back their channel: its policy would remove a message that they have not loaded (K6). */

import { isLimit, policyOf, type RetentionPolicies } from '../../protocol/storage.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import type { Queues } from '../../services/queues/types.ts'
import { archivedOf, type ChannelSummary, joinSummaries, type Manifest } from '../../store/compaction/manifest.ts'

export type HeldChannel = { channel: string; queue: string }

/**
 * @param kept what is left of each channel with queues when the policies have removed what they may
 * @returns for each channel, the queue that is furthest behind comes first
 */
export function findHeld(
  queues: Queues,
  policies: RetentionPolicies,
  kept: ReadonlyMap<string, ChannelSummary>,
  now: number,
): HeldChannel[] {
  return [...queues.channels.values()].flatMap(({ name: channel, queues }) => {
    const [policy, owner] = [policyOf(policies, channel), kept.get(channel)]
    if (!isLimit(policy) || owner === undefined) return []
    const { bytes, first, time } = owner
    const isDue = (policy.bytes > 0 && bytes > policy.bytes) || (policy.ms > 0 && time <= now - policy.ms)
    const behind = isDue ? queues.filter(({ loaded }) => loaded < first) : []
    return behind.sort((a, b) => a.loaded - b.loaded).map(({ name }) => ({ channel, queue: name }))
  })
}

/** What the last compaction has left of the channels with queues. */
export function keptAtSnapshot(manifest: Manifest | null, { channels }: Queues): Map<string, ChannelSummary> {
  const kept = new Map<string, ChannelSummary>()
  if (channels.size === 0) return kept
  const { pieces: segments, head } = archivedOf(manifest, PUBLICATIONS)
  for (const { owners } of [...segments, head])
    for (const owner of owners)
      if (channels.has(owner.name)) kept.set(owner.name, joinSummaries(kept.get(owner.name), owner))
  return kept
}
