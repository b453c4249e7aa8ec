/**
 * Follows all channels from a position. It reads `publications`, so the servers pass over their file once, however many
 * channels there are. Live publications only signal that there is something to read; regular polls find everything else.
 */
import type { Client, Data } from '../../../client/client.ts'
import { HISTORY_DEADLINE_MS, read, readNewest } from '../../../client/subscriptions/ordered.ts'
import { type Page, watchFloor } from '../../../client/subscriptions/pages.ts'
import { createBell, pause } from '../../../platform/base/waiting.ts'
import { say } from '../../terminal/output.ts'

type Reader = { client: Client; show(event: Data): unknown; onReady(): void; signal: AbortSignal }

const POLL_MS = 250
/** The shortest time between two reads at the end of the file, so that a read of a busy cluster returns many messages. */
const GATHER_MS = 20
/** The messages of further channels are found by the polls. */
const MAX_SIGNALS = 200

/** Shows every publication after a position, once and in order, until the signal is aborted. */
export async function followAllOrdered(
  { client, show, onReady, signal }: Reader,
  from: number | 'last',
): Promise<void> {
  const ask = ({ channel: _, ...page }: Data): Promise<Data> =>
    client.call('publications', page, { signal, deadlineMs: HISTORY_DEADLINE_MS })
  const reading = { ask, warn: () => {} }
  const checkFloor = watchFloor((after, floor) =>
    say(`some messages after #${after} and up to #${floor} have expired, and are not shown`),
  )
  const pageAfter = async (position: number): Promise<Page> => {
    const page = await read(reading, '', position, signal)
    if (position > 0) checkFloor(page, position)
    return page
  }
  const bell = createBell(signal)
  const heard = new Set<string>()
  const listen = async (channel: string): Promise<void> => {
    if (heard.has(channel) || heard.size >= MAX_SIGNALS) return
    heard.add(channel)
    for await (const _ of client.subscribe(channel, { live: true, signal })) bell.ring()
  }
  try {
    let page = await (from === 'last' ? readNewest(reading, '', signal) : pageAfter(from))
    onReady()
    for (;;) {
      for (const item of page.items) await show({ type: 'publication', ...item })
      if (!page.more) {
        // A subscription that fails only leaves its channel to the polls.
        for (const { channel } of page.items) listen(String(channel)).catch(() => {})
        await pause(GATHER_MS, signal)
        await bell.wait(POLL_MS)
      }
      bell.hush()
      page = await pageAfter(page.upTo)
    }
  } catch (error) {
    if (error !== signal.reason) throw error
  }
}
