/**
 * Completes the replies that refer to large values. A payload or result above 256 KiB is stored in pieces, so a reply
 * has only a reference to it, in the field `large`. `completeTake` fetches the payload of a job that a `queue.take` has
 * leased. `completeRead` fetches the values in a page of history or in the results of jobs. Both cope with a value that
 * is invalid, or is erased before it has been fetched.
 */
import { pause } from '../../platform/base/waiting.ts'
import { type Data, type Envelope, isMap } from '../../protocol/envelope.ts'
import type { Large } from '../../protocol/large.ts'
import { LIMITS } from '../../protocol/limits.ts'
import type { ReadPayload } from '../../protocol/msgpack/split-payloads.ts'
import { IN_REPLIES, placesOf } from '../../protocol/payload/fields.ts'
import type { CallError } from '../error.ts'
import { fetchPieces, isGone, type Source } from './transfer.ts'
import type { Transfer } from './transfers.ts'
import { fromLarge, InvalidValue } from './value.ts'

/** A value counts as unreadable when this many up-to-date replies have referred to it, but its pieces were missing. */
const MAX_MISSES = 6
const FIRST_PAUSE_MS = 100

/**
 * A transfer, with the function that decodes the values that it fetches. A page ends where its large values together
 * would exceed `pageBytes`, which by default is the limit for one value.
 */
export type Reading = Transfer & { readPayload: ReadPayload; pageBytes?: number }

/** Whether `large` is a real reference. A plug-in or another publisher may have its own field of this name. */
export const hasLarge = (entry: Data): entry is Data & { large: Large } =>
  entry.large !== undefined &&
  isMap(entry.large) &&
  typeof entry.large.upload === 'string' &&
  Array.isArray(entry.large.pieces)

export const fetchValue = ({ inTurn, ask, readPayload }: Reading, source: Source, large: Large): Promise<unknown> =>
  inTurn('fetches', async () => fromLarge(await fetchPieces(ask, source, large), readPayload))

/** The message as it would be with a small payload. */
export const withPayload = ({ large: _, ...item }: Data, payload: unknown): Data => ({ ...item, message: '', payload })

/** The message with an error as its text, so that the reader learns of it and can go on. */
export const withoutPayload = (item: Data, { description }: CallError): Data => ({
  ...item,
  message: `[${description}]`,
})

/**
 * Fetches the payload of the one job in the reply. The caller does not know the lease yet, so this extends it
 * meanwhile. If the fetch fails, this releases the job, or fails it if its payload is invalid. If the payload is
 * invalid or gone, the caller gets a reply without jobs.
 */
export async function completeTake(reading: Reading, { queue }: Data, reply: Data): Promise<Data> {
  const { lease, jobs } = reply as { lease: number; jobs: [Data & { n: number; large: Large }] }
  const [{ n, large }] = jobs
  const extend = async (): Promise<void> => {
    reply.until = (await reading.cleanUp('queue.extend', { queue, lease })).until ?? reply.until
  }
  const extender = setInterval(extend, Number(reply.lease_ms) / 3)
  try {
    const payload = await fetchValue(reading, { n, queue: queue as string }, large)
    return { ...reply, jobs: [withPayload(jobs[0], payload)] }
  } catch (error) {
    const isInvalid = error instanceof InvalidValue
    const outcome = isInvalid ? { failed: [{ n, error: error.description, final: true }] } : { released: [n] }
    const finished = reading.cleanUp('queue.finish', { queue, lease, ...outcome })
    if (!isInvalid && !isGone(error)) throw error
    await finished
    return { ...reply, lease: null, until: null, jobs: [] }
  } finally {
    clearInterval(extender)
  }
}

/**
 * Fetches all values of a read's reply. If one has disappeared meanwhile, the read is repeated, because only the new
 * reply can say whether that value was erased or has expired. A reader must get every message that was not erased, or
 * else the error `expired` (invariant K7 in compaction/INVARIANTS.md).
 */
export async function completeRead(reading: Reading, request: Envelope, firstReply: Data): Promise<Data> {
  // The reply has one result in the field `name` (`inner` is null), or a list there: of messages, or of jobs' results.
  const { name, inner } = placesOf(IN_REPLIES, request.service)[0]!
  const isPage = inner?.[0]?.name === 'payload'
  const misses = new Map<string, number>()
  let reply = firstReply
  let pauseMs = 0
  const complete = async (entry: Data): Promise<Data> => {
    if (!hasLarge(entry)) return entry
    const { large, ...others } = entry as Data & { large: Large }
    const { n, channel, queue = request.data.queue } = others
    try {
      const value = await fetchValue(reading, (isPage ? { n, channel } : { n, queue, result: true }) as Source, large)
      return isPage ? withPayload(entry, value) : { ...others, result: value }
    } catch (error) {
      if (isGone(error)) {
        // A `stale` reply is from a server that may not know of an erasure yet, so its miss does not count.
        const count = (misses.get(large.upload) ?? 0) + (reply.stale === true ? 0 : 1)
        misses.set(large.upload, count)
        pauseMs = FIRST_PAUSE_MS * 2 ** count
        // The loop below catches this, and repeats the read.
        if (count < MAX_MISSES) throw error
      } else if (!(error instanceof InvalidValue)) throw error
      return isPage
        ? withoutPayload(entry, error as CallError)
        : withoutResult(request.service, others, error as CallError)
    }
  }
  for (;;) {
    try {
      if (inner === null) return await complete(reply)
      if (isPage) truncatePage(reply, name, request.data.after != null, reading.pageBytes)
      const items: Data[] = []
      for (const item of reply[name] as Data[]) items.push(await complete(item))
      return { ...reply, [name]: items }
    } catch (error) {
      if (!isGone(error)) throw error
    }
    await pause(pauseMs, reading.signal)
    reply = await reading.ask(request.service, { ...request.data, wait_ms: undefined })
  }
}

/** Reports a job whose result is unreadable as failed, so that the other jobs in the same reply are not affected. */
function withoutResult(service: string, entry: Data, { description: error }: CallError): Data {
  const { n, end } = entry
  if (service === 'workflow:record') return { ...entry, state: 'erased' }
  if (service === 'queue.job') throw new InvalidValue(error)
  return service === 'step:wait'
    ? { n, end, state: 'dead', error }
    : { n, state: 'missing', code: 'bad_request', error }
}

/** Truncates a page so that its large values together do not exceed `mostBytes`. The first item stays. */
function truncatePage(page: Data, field: string, isForward: boolean, mostBytes: number = LIMITS.large.bytes): void {
  const items = page[field] as Data[]
  let bytes = 0
  const count = (isForward ? items : items.toReversed()).findIndex((item, index) => {
    bytes += hasLarge(item) ? item.large.bytes : 0
    return index > 0 && bytes > mostBytes
  })
  if (count === -1) return
  page[field] = isForward ? items.slice(0, count) : items.slice(-count)
  page.next = items.at(isForward ? count - 1 : -count)!.n
}
