/** Holds back broadcasts that a server does not need at once (core/writes/urgency.ts), and keeps their order. */

/** No message is held back for longer, ms. */
const LATE_MS = 5

export type Late<To> = {
  /** Sends a message after those that are held back for the same receiver. */
  send(to: To, body: Uint8Array): void
  hold(to: To, body: Uint8Array): void
  /** Sends all messages that are held back. */
  release(): void
}

export function createLate<To>(put: (to: To, body: Uint8Array) => void): Late<To> {
  const held = new Map<To, Uint8Array[]>()
  let timer: NodeJS.Timeout | null = null
  const release = (): void => {
    if (timer !== null) clearTimeout(timer)
    timer = null
    for (const [to, bodies] of held) for (const body of bodies) put(to, body)
    held.clear()
  }
  return {
    send(to, body) {
      for (const earlier of held.get(to) ?? []) put(to, earlier)
      held.delete(to)
      put(to, body)
    },
    hold(to, body) {
      const bodies = held.get(to)
      if (bodies === undefined) held.set(to, [body])
      else bodies.push(body)
      timer ??= setTimeout(release, LATE_MS).unref()
    },
    release,
  }
}
