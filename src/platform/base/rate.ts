/** Limits how often something happens for each key: a burst at once, and then a steady rate. */
export type Rate = {
  allows(key: string): boolean
  spend(key: string): void
}

/** With more keys, the older half is forgotten. */
const MAX_KEYS = 20_000

export function createRate({ burst, perSecond }: { burst: number; perSecond: number }): Rate {
  const intervalMs = 1000 / perSecond
  /** When each key has its whole burst again. */
  let rested = new Map<string, number>()
  return {
    allows: (key) => (rested.get(key) ?? 0) - performance.now() <= (burst - 1) * intervalMs,
    spend(key) {
      const from = Math.max(rested.get(key) ?? 0, performance.now())
      rested.delete(key)
      rested.set(key, from + intervalMs)
      if (rested.size > MAX_KEYS) rested = new Map([...rested].slice(MAX_KEYS / 2))
    },
  }
}
