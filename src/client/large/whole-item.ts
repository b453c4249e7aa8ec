/**
 * Fetches the large payload of one message. Compasso's commands and gateways read pages of history in which such
 * payloads stay references (the field `large`), and call this for one message at a time. So they have only one large
 * payload in memory, instead of those of a whole page.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Data } from '../../protocol/envelope.ts'
import type { Requests, WaitOptions } from '../calls/requests.ts'
import { CallError } from '../error.ts'
import { hasLarge } from './replies.ts'

const PAUSE_MS = 250

/**
 * Reads a channel's message again, with its whole payload. If the server that answers is behind, the read is repeated.
 * @returns null if the message has been erased meanwhile
 * @throws {CallError} `expired` if it has expired
 */
export async function wholeItem(call: Requests['call'], item: Data, options?: WaitOptions): Promise<Data | null> {
  if (!hasLarge(item)) return item
  const { large: _, ...others } = item as Data
  const n = Number(item.n)
  const { channel } = item
  try {
    for (; ; await sleep(PAUSE_MS)) {
      const page = await call('history', { channel, after: n - 1, limit: 1 }, { ...options, keepsLarge: false })
      const [found] = page.items as Data[]
      if (found?.n === n) return { ...others, ...found }
      if (Number(page.position) >= n) return null
    }
  } catch (error) {
    if (error instanceof CallError && error.code === 'unknown_channel') return null
    throw error
  }
}
