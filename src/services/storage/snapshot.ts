/**
 * Encodes the retention policies, erasures and compactions for a snapshot of the replicated state, and reads them back.
 * They are one JSON object, in which maps and sets are arrays, and the policies have the key `rules`. Servers compare
 * the hashes of their snapshots, so the keys and their order must never change. `lingering` is left out, because it
 * describes this server's own files.
 */
import { createStorage, type Storage } from '../../protocol/storage.ts'

/** Returns no bytes for a cluster that has never had a policy, an erasure or the mark of a backup. */
export function encodeStorage({ policies, lingering: _, backups, ...rest }: Storage): Uint8Array[] {
  const { fallback } = policies
  const declared = policies.declared && [...policies.declared].sort()
  const ofOutsiders = policies.ofOutsiders && [...policies.ofOutsiders].sort()
  const queueless = policies.queueless && [...policies.queueless]
  const published = policies.published && [...policies.published]
  const isUnused = rest.cuts + rest.ruledAt + rest.open.length + policies.channels.size === 0
  if (isUnused && (fallback ?? declared ?? ofOutsiders ?? queueless ?? published ?? backups) === undefined) return []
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
    },
    ...rest,
    backups,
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
  return {
    ...createStorage(),
    ...rest,
    policies: { ...policies, fallback: rules.fallback, ended, queueless, published, ...declared, ...ofOutsiders },
  }
}
