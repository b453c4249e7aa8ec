/** Sends the events with large payloads. Readers that are at the same event share its bytes and their memory. */
import type { ServerResponse } from 'node:http'
import type { Requests } from '../../../client/calls/requests.ts'
import { withoutPayload } from '../../../client/large/replies.ts'
import { wholeItem } from '../../../client/large/whole-item.ts'
import { LARGEST_BYTES } from '../../../platform/base/budgets.ts'
import { aborted, endedBy } from '../../../platform/base/waiting.ts'
import type { Data } from '../../../protocol/envelope.ts'
import type { Large } from '../../../protocol/large.ts'
import { memoryToSend, reserveMemory, TOO_LARGE_TO_SEND } from '../../rpc/large/memory.ts'
import type { Semaphore } from '../../rpc/semaphore.ts'
import { slicesOf, watchPace } from '../pace.ts'
import { drained } from './event-stream.ts'
import { itemOf } from './feeds.ts'

export type SendLarge = (map: Data, response: ServerResponse, signal: AbortSignal) => Promise<void>

type Shared = { bytes: Promise<Buffer | null>; readers: number; unused: AbortController }

export function createSendLarge(call: Requests['call'], largeMemory: Semaphore): SendLarge {
  /** By position. Nobody joins once the bytes are there, because the message may have been erased since (H4). */
  const loading = new Map<unknown, Shared>()
  const load = async (map: Data, signal: AbortSignal): Promise<Buffer | null> => {
    const { bytes } = map.large as Large
    if (bytes > LARGEST_BYTES) return Buffer.from(itemOf(withoutPayload(map, TOO_LARGE_TO_SEND)).text)
    await reserveMemory(largeMemory, memoryToSend(bytes), signal)
    const whole = await wholeItem(call, map, { signal })
    return whole && Buffer.from(itemOf(whole).text)
  }
  const begin = (map: Data): Shared => {
    const unused = new AbortController()
    const bytes = load(map, unused.signal).finally(() => loading.get(map.n) === shared && loading.delete(map.n))
    const shared: Shared = { bytes, readers: 0, unused }
    loading.set(map.n, shared)
    return shared
  }
  return async (map, response, signal) => {
    const found = loading.get(map.n)
    const shared = found?.readers ? found : begin(map)
    shared.readers++
    const own = endedBy(signal)
    try {
      const bytes = await Promise.race([shared.bytes, aborted(own.signal)])
      if (bytes !== null && !signal.aborted) await write(bytes, response, signal)
    } finally {
      own.abort()
      if (--shared.readers === 0) shared.unused.abort()
    }
  }
}

/** It waits only while the response is full, so no keep-alive comes between the slices. */
async function write(bytes: Buffer, response: ServerResponse, signal: AbortSignal): Promise<void> {
  const endWatch = watchPace(response.socket!)
  for (const slice of slicesOf(bytes)) if (!response.write(slice)) await drained(response, signal)
  endWatch()
}
