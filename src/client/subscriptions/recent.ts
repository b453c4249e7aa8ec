/** Remembers recent ids with bounded memory, in two generations. When the newer one is full, the older one is discarded. */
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
