/** A limited amount of a resource, such as bytes, that all requests share. */
export type Budget = {
  /** Takes an amount if that much is left. @returns whether it was taken */
  take(amount: number): boolean
  give(amount: number): void
}

export function createBudget(most: number): Budget {
  let used = 0
  return {
    take(amount) {
      if (used + amount > most) return false
      used += amount
      return true
    },
    give(amount) {
      used -= amount
    },
  }
}
