/** The policies, erasures and compactions as bytes. */
import { createStorage, type Storage } from '../../protocol/storage.ts'

/** A cluster that has never asked for deletion, and has no mark of a backup, has no bytes. */
export function showStorage({ policies, lingering: _, backups, ...rest }: Storage): Uint8Array[] {
  const { fallback } = policies
  const declared = policies.declared && [...policies.declared].sort()
  const ofOutsiders = policies.ofOutsiders && [...policies.ofOutsiders].sort()
  const queueless = policies.queueless && [...policies.queueless]
  const published = policies.published && [...policies.published]
  const isUnused = rest.cuts + rest.ruledAt + rest.open.length + policies.channels.size === 0
  if (isUnused && (fallback ?? declared ?? ofOutsiders ?? queueless ?? published ?? backups) === undefined) return []
  const files = Object.entries(policies.files).sort(([a], [b]) => (a < b ? -1 : 1))
  const ended = policies.ended && { n: policies.ended.n, channels: [...policies.ended.channels] }
  const shown = {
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
  return [Buffer.from(JSON.stringify(shown))]
}

export function readStorage(bytes: Uint8Array): Storage {
  if (bytes.length === 0) return createStorage()
  const { rules, ...rest } = JSON.parse(Buffer.from(bytes).toString())
  const read = { channels: new Map(rules.channels), default: rules.default, files: Object.fromEntries(rules.files) }
  const ended = rules.ended && { n: rules.ended.n, channels: new Map(rules.ended.channels) }
  const declared = rules.declared && { declared: new Set(rules.declared) }
  const ofOutsiders = rules.ofOutsiders && { ofOutsiders: new Set(rules.ofOutsiders) }
  const queueless = rules.queueless && new Set(rules.queueless)
  const published = rules.published && new Set(rules.published)
  return {
    ...createStorage(),
    ...rest,
    policies: { ...read, fallback: rules.fallback, ended, queueless, published, ...declared, ...ofOutsiders },
  }
}
