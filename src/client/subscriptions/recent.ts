/**
 * Remembers recent ids with bounded memory, so that a subscription can drop a publication that arrives twice. The ids
 * are kept in two generations. When the newer one has `capacity` ids, the older one is discarded, and a new one begins.
 */
export function createRecent(capacity: number): { seen(id: string): boolean } {
  let older = new Set<string>()
  let newer = new Set<string>()
  return {
    /** Remembers an id. @returns whether it was known; at least the last `capacity` different ids are known */
    seen(id) {
      if (newer.has(id) || older.has(id)) return true
      newer.add(id)
      if (newer.size === capacity) {
        older = newer
        newer = new Set()
      }
      return false
    },
  }
}
