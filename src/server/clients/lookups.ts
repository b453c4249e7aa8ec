/**
 * Queries of public files, a few at a time. Each takes half a megabyte of memory and some milliseconds of the event
 * loop, and one client can send thousands. A waiting query costs only its text. If too many are waiting, or one has
 * waited too long, the client is told to try again. Answers are kept encoded until their replies are sent; while these
 * take much memory, no further queries are started.
 */

import type { Data } from '../../protocol/envelope.ts'
import { encode } from '../../protocol/msgpack/codec.ts'
import type { Query } from '../../protocol/service.ts'

/**
 * An encoded answer. Call `release` once, after copying it into a reply or when it is not needed. An answer that stays
 * in this thread has its `data` in place of bytes.
 */
export type EncodedAnswer = { bytes: Uint8Array; data?: Data; stale: boolean; release(): void }

export type Lookups<Question = Query> = {
  /** Runs a query. @returns the answer, or null if there are too many queries; rejects if the files cannot be read */
  ask(query: Question, upTo: number): Promise<EncodedAnswer | null>
}

const AT_ONCE = 4
const MAX_WAITING = 1000
/** Shorter than a client's time limit, so that the client can still ask another server. */
const QUEUED_TIMEOUT_MS = 2000
/** The maximum size of all answers that are not sent yet, bytes. */
const MAX_BYTES = 16 << 20

const NO_BYTES = new Uint8Array(0)

type Waiting = { start(): void; giveUp(): void; since: number }

/**
 * Creates the queue.
 * @param look finds an answer; `stale` means that it may lack the newest lines, and `isLocal` that it needs no encoding
 * @param now a monotonic clock, ms
 */
export function createLookups<Question = Query>(
  look: (query: Question, upTo: number) => Promise<Data & { stale?: boolean; isLocal?: boolean }>,
  now: () => number = () => performance.now(),
): Lookups<Question> {
  const waiting: Waiting[] = []
  let running = 0
  let held = 0
  let timer: NodeJS.Timeout | undefined

  const isOpen = (): boolean => running < AT_ONCE && held < MAX_BYTES
  /** Also while nothing finishes, because the answers before are still on their way to a slow reader. */
  const expire = (): void => {
    timer = undefined
    while (waiting.length > 0 && now() - waiting[0]!.since > QUEUED_TIMEOUT_MS) waiting.shift()!.giveUp()
    watch()
  }
  const watch = (): void => {
    if (timer !== undefined || waiting.length === 0) return
    timer = setTimeout(expire, waiting[0]!.since + QUEUED_TIMEOUT_MS + 1 - now()).unref()
  }
  const next = (): void => {
    while (isOpen() && waiting.length > 0) {
      const first = waiting.shift()!
      if (now() - first.since > QUEUED_TIMEOUT_MS) first.giveUp()
      else first.start()
    }
  }
  const run = async (query: Question, upTo: number): Promise<EncodedAnswer> => {
    running++
    try {
      const { stale = false, isLocal, ...data } = await look(query, upTo)
      if (isLocal) return { bytes: NO_BYTES, data, stale, release() {} }
      const bytes = encode(data)
      held += bytes.length
      const release = (): void => {
        held -= bytes.length
        next()
      }
      return { bytes, stale, release }
    } finally {
      running--
      next()
    }
  }
  return {
    ask(query, upTo) {
      if (isOpen() && waiting.length === 0) return run(query, upTo)
      if (waiting.length >= MAX_WAITING) return Promise.resolve(null)
      return new Promise((resolve) => {
        const start = (): void => resolve(run(query, upTo))
        waiting.push({ start, giveUp: () => resolve(null), since: now() })
        watch()
      })
    },
  }
}
