/** Ends sessions in the whole cluster, for the console's own port and for the management port. */
import type { Client } from '../../client/client.ts'
import { isDoneWithin } from '../../platform/base/done-within.ts'

/** People need the console most while the servers are in trouble, so nobody waits longer for them. */
const WAIT_MS = 2000
/** After a question without an answer, nothing is asked for this time. */
const REST_MS = 5000
/** A logout is repeated for this time while the cluster takes no writes. */
const REPEAT_MS = 3_600_000
const MAX_REMEMBERED = 10_000

/** A `session` is the result of `sessionOf`. */
export type Logouts = {
  /** It has ended in this process at once. @returns whether the cluster has stored that already */
  end(session: string): Promise<boolean>
  /** Without an answer from the cluster, it knows only what `hasEndedHere` does. It never rejects. */
  hasEnded(session: string): Promise<boolean>
  hasEndedHere(session: string): boolean
}

export function createLogouts(client: Client): Logouts {
  const known = new Set<string>()
  let restsUntil = 0
  const remember = (session: string): void => {
    if (known.size >= MAX_REMEMBERED) known.delete(known.values().next().value!)
    known.add(session)
  }
  return {
    async end(session) {
      remember(session)
      const isStored = client.call('session:end', { session }, { builtIn: true, deadlineMs: REPEAT_MS }).then(
        () => true,
        () => false,
      )
      return (await isDoneWithin(isStored, WAIT_MS)) && isStored
    },
    async hasEnded(session) {
      if (known.has(session) || performance.now() < restsUntil) return known.has(session)
      try {
        const { ended } = await client.call('session:ended', { session }, { builtIn: true, deadlineMs: WAIT_MS })
        if (ended) remember(session)
      } catch {
        restsUntil = performance.now() + REST_MS
      }
      return known.has(session)
    },
    hasEndedHere: (session) => known.has(session),
  }
}
