/** For Compasso's own readers that keep `large` in their pages, so that they hold one payload at a time. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Data } from '../../protocol/envelope.ts'
import type { Requests, WaitOptions } from '../calls/requests.ts'
import { CallError } from '../error.ts'
import { hasLarge } from './replies.ts'

const PAUSE_MS = 250

/**
 * Reads a channel's message again, with its whole payload.
 * @returns null if it has been erased meanwhile
 * @throws {CallError} `expired` if it has expired
 */
export async function wholeItem(call: Requests['call'], item: Data, options?: WaitOptions): Promise<Data | null> {
  if (!hasLarge(item)) return item
  const { large: _, ...others } = item as Data
  const [n, channel] = [Number(item.n), item.channel]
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
