/** Replaces each `large` in a reply by its value. */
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

/** A value counts as unreadable when so many current replies have named it, although its pieces were missing. */
const MOST_MISSES = 6
const FIRST_PAUSE_MS = 100

export type Reading = Transfer & { readPayload: ReadPayload }

/** A plug-in or another publisher may have its own field of this name. */
export const hasLarge = (holder: Data): holder is Data & { large: Large } =>
  holder.large !== undefined &&
  isMap(holder.large) &&
  typeof holder.large.upload === 'string' &&
  Array.isArray(holder.large.pieces)

export const fetchValue = ({ inTurn, ask, readPayload }: Reading, source: Source, large: Large): Promise<unknown> =>
  inTurn('fetches', async () => fromLarge(await fetchPieces(ask, source, large), readPayload))

/** The message as it would be with a small payload. */
export const withPayload = ({ large: _, ...item }: Data, payload: unknown): Data => ({ ...item, message: '', payload })

/** The reader goes on, and still learns of the message. */
export const withoutPayload = (item: Data, { description }: CallError): Data => ({
  ...item,
  message: `[${description}]`,
})

/** The caller cannot extend the lease before it has the reply, nor release a job that it never gets. */
export async function completeTake(reading: Reading, { queue }: Data, reply: Data): Promise<Data> {
  const { lease, jobs } = reply as { lease: number; jobs: [Data & { n: number; large: Large }] }
  const [{ n, large }] = jobs
  const extend = async (): Promise<void> => {
    reply.until = (await reading.tidy('queue.extend', { queue, lease })).until ?? reply.until
  }
  const extender = setInterval(extend, Number(reply.lease_ms) / 3)
  try {
    const payload = await fetchValue(reading, { n, queue: queue as string }, large)
    return { ...reply, jobs: [withPayload(jobs[0], payload)] }
  } catch (error) {
    const isInvalid = error instanceof InvalidValue
    const outcome = isInvalid ? { failed: [{ n, error: error.description, final: true }] } : { released: [n] }
    const finished = reading.tidy('queue.finish', { queue, lease, ...outcome })
    if (!isInvalid && !isGone(error)) throw error
    await finished
    return { ...reply, lease: null, until: null, jobs: [] }
  } finally {
    clearInterval(extender)
  }
}

/** If a value has gone meanwhile, the read is repeated. Only its reply tells an erasure from an expiry (K7). */
export async function completeRead(reading: Reading, request: Envelope, first: Data): Promise<Data> {
  const { name, inner } = placesOf(IN_REPLIES, request.service)[0]!
  const isPage = inner?.[0]?.name === 'payload'
  const misses = new Map<string, number>()
  let [reply, pauseMs] = [first, 0]
  const complete = async (holder: Data): Promise<Data> => {
    if (!hasLarge(holder)) return holder
    const { large, ...others } = holder as Data & { large: Large }
    const { n, channel, queue = request.data.queue } = others
    try {
      const value = await fetchValue(reading, (isPage ? { n, channel } : { n, queue, result: true }) as Source, large)
      return isPage ? withPayload(holder, value) : { ...others, result: value }
    } catch (error) {
      if (isGone(error)) {
        const count = (misses.get(large.upload) ?? 0) + (reply.stale === true ? 0 : 1)
        misses.set(large.upload, count)
        pauseMs = FIRST_PAUSE_MS * 2 ** count
        if (count < MOST_MISSES) throw error
      } else if (!(error instanceof InvalidValue)) throw error
      return isPage
        ? withoutPayload(holder, error as CallError)
        : withoutResult(request.service, others, error as CallError)
    }
  }
  for (;;) {
    try {
      if (inner === null) return await complete(reply)
      if (isPage) shorten(reply, name, request.data.after != null)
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

/** One unreadable result must not fail the other jobs of a poll. */
function withoutResult(service: string, { n, end }: Data, { description: error }: CallError): Data {
  if (service === 'queue.job') throw new InvalidValue(error)
  return service === 'step:wait'
    ? { n, end, state: 'dead', error }
    : { n, state: 'missing', code: 'bad_request', error }
}

/** Ends a page before its large values have more bytes together than one may have. */
function shorten(page: Data, field: string, isForward: boolean): void {
  const items = page[field] as Data[]
  let bytes = 0
  const count = (isForward ? items : items.toReversed()).findIndex((item, index) => {
    bytes += hasLarge(item) ? item.large.bytes : 0
    return index > 0 && bytes > LIMITS.large.bytes
  })
  if (count === -1) return
  page[field] = isForward ? items.slice(0, count) : items.slice(-count)
  page.next = items.at(isForward ? count - 1 : -count)!.n
}
