/** Checks regularly, with a small request, whether the cluster answers. */
import { untilSecond } from '../platform/base/every-second.ts'
import { pause } from '../platform/base/waiting.ts'
import { CallError, type Client } from './client.ts'

/** The checks come at full seconds, when the servers are awake anyway. */
const EVERY_MS = 2000
const LIMIT_MS = 3000
/** The interval while the cluster does not answer. */
const SOON_MS = 100

/**
 * Checks until the signal is aborted.
 * @param onChange called after each check: whether the cluster answered, and if not, why
 */
export async function watchCluster(
  client: Pick<Client, 'call'>,
  signal: AbortSignal,
  onChange: (ready: boolean, why?: string) => void,
): Promise<void> {
  for (let ready = false; !signal.aborted; await pause(ready ? untilSecond(EVERY_MS - 500) : SOON_MS, signal)) {
    const why = await ask(client)
    if (signal.aborted) return
    ready = why === null
    onChange(ready, why ?? undefined)
  }
}

/** Reads from the replicated state, which needs a broker and a server that is a member. @returns the error, or null */
async function ask(client: Pick<Client, 'call'>): Promise<string | null> {
  try {
    await client.call('history', { channel: 'healthz', limit: 1 }, { deadlineMs: LIMIT_MS })
    return null
  } catch (error) {
    // The channel need not exist: `unknown_channel` is an answer too.
    if (error instanceof CallError && !error.retriable) return null
    const { message, reason } = error as CallError
    return reason === 'uncertain' ? 'unavailable: a server does not answer, so no read is certain' : message
  }
}
