/** Ends sessions in the whole cluster, for the console's own port and for the management port. */
import { CallError, type Client, type Data } from '../../client/client.ts'
import { isDoneWithin } from '../../platform/base/done-within.ts'
import { pause } from '../../platform/base/waiting.ts'

/** People need the console most while the servers are in trouble, so nobody waits longer for them. */
const WAIT_MS = 2000
/** After a question without an answer, nothing is asked for this time. */
const REST_MS = 5000
/** A logout is repeated for this time while the cluster takes no writes. */
const REPEAT_MS = 3_600_000
const STALE_MS = 1000
const MAX_REMEMBERED = 10_000

type OpenResponse = { destroyed: boolean; destroy(): unknown; once(event: 'close', listener: () => void): unknown }

/** A `session` is the result of `sessionOf`. */
export type Logouts = {
  /** It has ended in this process at once. @returns whether the cluster has stored that already */
  end(session: string): Promise<boolean>
  /** Without an answer from the cluster, it knows only what `hasEndedHere` does. It never rejects. */
  hasEnded(session: string): Promise<boolean>
  hasEndedHere(session: string): boolean
  /** Like `hasEnded`, but it waits until a server with the newest state has answered. */
  hasSurelyEnded(session: string, signal: AbortSignal): Promise<boolean>
  /** Closes a response as soon as this process knows that its session has ended. */
  closeAtLogout(session: string, response: OpenResponse): void
}

/** While a rolling upgrade has left a server without this service, the cluster stores no logouts. */
function unlessUpgrading(error: unknown): Data {
  if (error instanceof CallError && error.code === 'unknown_service') return { ended: false }
  throw error
}

export function createLogouts(client: Client): Logouts {
  const known = new Set<string>()
  const responses = new Map<OpenResponse, string>()
  let restsUntil = 0
  const remember = (session: string): void => {
    if (known.size >= MAX_REMEMBERED) known.delete(known.values().next().value!)
    known.add(session)
    for (const [response, own] of responses) if (own === session) response.destroy()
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
    async hasSurelyEnded(session, signal) {
      const options = { builtIn: true, deadlineMs: Number.POSITIVE_INFINITY, signal }
      while (!known.has(session)) {
        const { ended, stale } = await client.call('session:ended', { session }, options).catch(unlessUpgrading)
        if (ended) remember(session)
        else if (stale === true) await pause(STALE_MS, signal)
        else break
      }
      return known.has(session)
    },
    closeAtLogout(session, response) {
      if (known.has(session) || response.destroyed) return void response.destroy()
      responses.set(response, session)
      response.once('close', () => responses.delete(response))
    },
  }
}
