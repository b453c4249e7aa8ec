/**
 * Encodes the retention policies, erasures and compactions for a snapshot of the replicated state, and reads them back.
 * They are one JSON object, in which maps and sets are arrays, and the policies have the key `rules`. Servers compare
 * the hashes of their snapshots, so the keys and their order must never change. `lingering` is left out, because it
 * lists the erasures whose lines this particular server still has in its files.
 *
 * Beside the policies, `rules` has these collections of channels. Each is left out while it is undefined.
 * - `declared`: channels of AMQP queues that their policy does not mark as such.
 * - `ofOutsiders`: channels on which an anonymous client has set up a queue or a schedule, or which it named in
 *   `dead_to`.
 * - `queueless`: channels whose last queue was deleted. They move to `published` if a program publishes there
 *   afterwards.
 * - `deletions`: channels of which a queue was deleted, with the positions that a later queue needs.
 * - `builtIn`: channels that a queue has created without asking for a policy.
 * - `ended`: unused channels that were removed up to position `n`, with their policies, until all servers know of that.
 */
import { createStorage, type Storage } from '../../protocol/storage.ts'

/** Returns no bytes while none of these features has been used, so that snapshot format 1 can leave the field out. */
export function encodeStorage({ policies, lingering: _, backups, losses, ...rest }: Storage): Uint8Array[] {
  const { fallback, defaultShortens, fallbackShortens } = policies
  const builtIn = policies.builtIn && [...policies.builtIn]
  const declared = policies.declared && [...policies.declared].sort()
  const ofOutsiders = policies.ofOutsiders && [...policies.ofOutsiders].sort()
  const queueless = policies.queueless && [...policies.queueless]
  const published = policies.published && [...policies.published]
  const deletions = policies.deletions && [...policies.deletions]
  // `cuts` counts the compactions, `ruledAt` is the position of the last change of a policy, and `open` has the
  // unfinished erasures.
  const isUnused = rest.cuts + rest.ruledAt + rest.open.length + policies.channels.size + (builtIn?.length ?? 0) === 0
  if (
    isUnused &&
    (fallback ?? declared ?? ofOutsiders ?? queueless ?? published ?? deletions ?? backups ?? losses) === undefined
  )
    return []
  const files = Object.entries(policies.files).sort(([a], [b]) => (a < b ? -1 : 1))
  const ended = policies.ended && { n: policies.ended.n, channels: [...policies.ended.channels] }
  const stored = {
    rules: {
      channels: [...policies.channels],
      default: policies.default,
      files,
      fallback,
      ended,
      declared,
      ofOutsiders,
      queueless,
      published,
      deletions,
      builtIn,
      defaultShortens,
      fallbackShortens,
    },
    ...rest,
    backups,
    losses,
  }
  return [Buffer.from(JSON.stringify(stored))]
}

export function readStorage(bytes: Uint8Array): Storage {
  if (bytes.length === 0) return createStorage()
  const { rules, ...rest } = JSON.parse(Buffer.from(bytes).toString())
  const policies = { channels: new Map(rules.channels), default: rules.default, files: Object.fromEntries(rules.files) }
  const ended = rules.ended && { n: rules.ended.n, channels: new Map(rules.ended.channels) }
  const declared = rules.declared && { declared: new Set(rules.declared) }
  const ofOutsiders = rules.ofOutsiders && { ofOutsiders: new Set(rules.ofOutsiders) }
  const queueless = rules.queueless && new Set(rules.queueless)
  const published = rules.published && new Set(rules.published)
  const deletions = rules.deletions && new Map(rules.deletions)
  const { defaultShortens, fallbackShortens } = rules
  const unchosen = { builtIn: rules.builtIn && new Set(rules.builtIn), defaultShortens, fallbackShortens }
  return {
    ...createStorage(),
    ...rest,
    policies: {
      ...policies,
      fallback: rules.fallback,
      ended,
      queueless,
      published,
      deletions,
      ...unchosen,
      ...declared,
      ...ofOutsiders,
    },
  }
}
