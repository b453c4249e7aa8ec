/**
 * Checks every few seconds whether the cluster answers, with a small read. The console and the AMQP gateway use the
 * result for their health checks. Any final answer counts, even an error; only a time-out or a retriable refusal means
 * that the cluster is not ready.
 */
import { untilSecond } from '../platform/base/every-second.ts'
import { pause } from '../platform/base/waiting.ts'
import { CallError, type Client } from './client.ts'

/** The least pause between checks. It lasts until the next full second, when the servers wake up anyway. */
const MIN_PAUSE_MS = 1500
const DEADLINE_MS = 3000
/** The interval while the cluster does not answer. */
const RETRY_MS = 100

/**
 * Checks until the signal is aborted.
 * @param onChange called after each check: whether the cluster answered, and if not, why
 */
export async function watchCluster(
  client: Pick<Client, 'call'>,
  signal: AbortSignal,
  onChange: (ready: boolean, why?: string) => void,
): Promise<void> {
  for (let ready = false; !signal.aborted; await pause(ready ? untilSecond(MIN_PAUSE_MS) : RETRY_MS, signal)) {
    const why = await probeCluster(client)
    if (signal.aborted) return
    ready = why === null
    onChange(ready, why ?? undefined)
  }
}

/**
 * Reads from the replicated state, which needs a broker and a working server.
 * @returns the error's text, or null
 */
async function probeCluster(client: Pick<Client, 'call'>): Promise<string | null> {
  try {
    await client.call('history', { channel: 'healthz', limit: 1 }, { deadlineMs: DEADLINE_MS })
    return null
  } catch (error) {
    // The channel need not exist: `unknown_channel` is an answer too.
    if (error instanceof CallError && !error.retriable) return null
    const { message, reason } = error as CallError
    return reason === 'uncertain' ? 'unavailable: a server does not answer, so no read is certain' : message
  }
}
