/**
 * Records this process's trace (protocol/trace.ts) while somebody reads it. Without a reader, tracing costs one
 * comparison for each message.
 *
 * The allowance of records is renewed at each full second of the machine's time. So under load all processes record the
 * beginning of the same second, and the messages of that moment can be followed from end to end.
 */
import type { Writable } from 'node:stream'
import { type Happening, MAX_RECORDS_PER_SECOND, type TraceBatch, type TraceRecord } from '../../protocol/trace.ts'

const FLUSH_MS = 400
/** A reader that has this many bytes waiting is disconnected. */
const MAX_UNREAD = 2 << 20
/** The most request ids in one record. */
const MAX_IDS = 4
/** If the machine's time departs from the monotonic clock by this much, it was set, or the machine has slept. */
const JUMP_MS = 500

export class Trace {
  /** Whether anybody reads the trace. */
  isRead = false
  /** Reads the process's own clock at a monotonic time. Servers set it, because their clocks can be wrong on purpose. */
  ownClock: ((monotonic: number) => number) | null = null
  /** Whether the message that is being received has come from another server through the proxy. */
  isThroughProxy = false
  readonly #readers = new Set<Writable>()
  readonly #monotonic: () => number
  #origin = performance.timeOrigin
  #timer: NodeJS.Timeout | undefined
  #records: TraceRecord[] = []
  #counted: Extract<TraceRecord, { kind: 'counted' }> | null = null
  #second = 0
  #allowance = 0

  constructor(monotonic: () => number = () => performance.now()) {
    this.#monotonic = monotonic
  }

  get readers(): number {
    return this.#readers.size
  }

  /** Writes batches to a stream, one per line, until the stream closes. */
  addReader(reader: Writable): void {
    if (!this.isRead) this.#timer = setInterval(() => this.flush(), FLUSH_MS).unref()
    this.isRead = true
    this.#readers.add(reader)
    reader.once('close', () => {
      this.#readers.delete(reader)
      if (this.#readers.size > 0) return
      this.isRead = false
      clearInterval(this.#timer)
      this.flush()
    })
    this.flush()
  }

  /**
   * Adds a record, or counts it if this second's allowance is used up. On hot paths, check `isRead` first.
   * @param describe called only if the record is kept
   */
  record(clock: number, describe: () => Happening): void {
    if (!this.isRead) return
    const at = Math.round((this.#origin + this.#monotonic()) * 100) / 100
    const second = Math.floor(at / 1000)
    if (second !== this.#second) {
      this.#second = second
      this.#allowance = MAX_RECORDS_PER_SECOND
      this.#counted = null
    }
    if (this.#allowance-- > 0) {
      this.#records.push(Object.assign(describe(), { at, clock }))
      return
    }
    if (this.#counted === null) {
      this.#counted = { kind: 'counted', count: 0, until: at, at, clock }
      this.#records.push(this.#counted)
    }
    this.#counted.count++
    this.#counted.until = at
  }

  /** Records that lines were appended to a public file. */
  ordered(clock: number, { log, first, last }: { log: string; first: number; last: number }): void {
    if (this.isRead) this.record(clock, () => ({ kind: 'ordered', log, first, last }))
  }

  /** The ids of the first few requests, for `tag`; null if there are none or nobody reads the trace. */
  idsOf(requests: readonly { id?: unknown }[]): string[] | null {
    return this.isRead && requests.length > 0 ? requests.slice(0, MAX_IDS).map(({ id }) => String(id)) : null
  }

  /** Says which requests the message that was just recorded is about. */
  tag(ids: readonly string[] | null): void {
    if (ids === null) return
    const last = this.#records.at(-1)
    if (last !== undefined && 'link' in last) last.ids = ids
  }

  /** Marks the messages that `receive` records as having come through the proxy. */
  throughProxy(receive: () => void): void {
    this.isThroughProxy = true
    try {
      receive()
    } finally {
      this.isThroughProxy = false
    }
  }

  /** Writes the records since the last batch to all readers. */
  flush(): void {
    const now = this.#monotonic()
    if (Math.abs(Date.now() - this.#origin - now) > JUMP_MS) this.#origin = Date.now() - now
    const skewMs = this.ownClock === null ? 0 : Math.round(this.ownClock(now) - this.#origin - now)
    // A server sets its clock from a time in whole milliseconds, so a difference of one means nothing.
    const batch: TraceBatch = { records: this.#records, skewMs: Math.abs(skewMs) <= 1 ? 0 : skewMs }
    this.#records = []
    this.#counted = null
    const line = `${JSON.stringify(batch)}\n`
    for (const reader of this.#readers) {
      if (reader.writableLength > MAX_UNREAD) reader.destroy()
      else reader.write(line)
    }
  }
}

/** The trace of this process. */
export const trace = new Trace()
