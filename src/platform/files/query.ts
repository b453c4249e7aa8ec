/**
 * Answers a query about one public file: a page of matching lines, oldest first.
 *
 * The file is scanned in chunks. Only lines that contain the exact text of a wanted field are parsed. This finds every
 * match, because equal values have equal texts, or one of two texts: lines of earlier versions did not escape some
 * characters. A page scans a limited number of bytes. If it reaches the limit, it returns the matches so far and where
 * to continue.
 */
import type { Data } from '../../protocol/envelope.ts'
import { escapeJson } from '../../protocol/escape.ts'
import { type JobQuery, namesJob } from '../../protocol/job-query.ts'
import type { Query } from '../../protocol/service.ts'
import { readItem, weightOf } from './item.ts'
import { NEWLINE, offsetAfter, positionAt, type Readable } from './lines.ts'

/**
 * Most queries are for a few recent lines, so the first chunk is small. Each further chunk is twice as large, up to
 * CHUNK_BYTES.
 */
const FIRST_CHUNK_BYTES = 16 * 1024
const CHUNK_BYTES = 512 * 1024
/** The maximum number of bytes scanned for a page. */
const SCAN_BYTES = 64 << 20
/** The maximum size of a page's lines. A reply is a single frame. */
const PAGE_BYTES = 512 * 1024

export type Page = {
  items: Data[]
  /** The value of `before` for the next page, or of `after` if the query has `after`; null if this is the last page. */
  next: number | null
}

/**
 * @param file null if the file does not exist yet
 * @param upTo the last position that the answer may contain
 * @throws {DamageError} if the bytes read are damaged
 */
export async function queryLines(file: Readable | null, query: Query | JobQuery, upTo: number): Promise<Page> {
  if (file === null) return { items: [], next: null }
  const last = Math.min(upTo, query.before === null ? upTo : query.before - 1)
  const end = await offsetAfter(file, last)
  if (query.after === null) return scanBackwards(file, end, query)
  return scanForwards(file, await offsetAfter(file, query.after), end, query)
}

async function scanBackwards(file: Readable, end: number, query: Query): Promise<Page> {
  const page: Match[] = []
  let bytes = 0
  const finish = (next: number | null): Page => ({ items: page.reverse().map(({ item }) => item), next })
  let size = FIRST_CHUNK_BYTES
  for (let upTo = end; upTo > 0; size = Math.min(2 * size, CHUNK_BYTES)) {
    const chunk = await chunkBefore(file, upTo, size)
    for (const match of matches(chunk, query).reverse()) {
      // One match more than fits: there is a next page.
      if (isComplete(page, bytes + match.bytes, query)) return finish(page.at(-1)!.n)
      page.push(match)
      bytes += match.bytes
    }
    upTo -= chunk.length
    if (end - upTo >= SCAN_BYTES && upTo > 0) return finish(positionAt(chunk, 0))
  }
  return finish(null)
}

async function scanForwards(file: Readable, start: number, end: number, query: Query): Promise<Page> {
  const page: Match[] = []
  let bytes = 0
  const finish = (next: number | null): Page => ({ items: page.map(({ item }) => item), next })
  let size = FIRST_CHUNK_BYTES
  for (let at = start; at < end; size = Math.min(2 * size, CHUNK_BYTES)) {
    const chunk = await chunkAfter(file, at, end, size)
    for (const match of matches(chunk, query)) {
      if (isComplete(page, bytes + match.bytes, query)) return finish(page.at(-1)!.n)
      page.push(match)
      bytes += match.bytes
    }
    at += chunk.length
    if (at - start >= SCAN_BYTES && at < end) return finish(positionAt(chunk, chunk.lastIndexOf(NEWLINE, -2) + 1))
  }
  return finish(null)
}

/** Whether the page has no room for another match. @param bytes the size of the page including that match */
const isComplete = (page: readonly Match[], bytes: number, query: Query): boolean =>
  page.length > 0 && (page.length >= query.limit || bytes > PAGE_BYTES)

/** Whole lines that end at an offset: about `size` bytes, but at least one line. */
async function chunkBefore(file: Readable, end: number, size: number): Promise<Buffer> {
  for (; ; size *= 2) {
    if (size >= end) return file.read(0, end)
    // Read one byte more, to see whether the first line is whole.
    const bytes = await file.read(end - size - 1, end)
    const start = bytes.indexOf(NEWLINE) + 1
    if (start > 0 && start < bytes.length) return bytes.subarray(start)
  }
}

/** Whole lines that begin at an offset: about `size` bytes, but at least one line. */
async function chunkAfter(file: Readable, start: number, end: number, size: number): Promise<Buffer> {
  for (; ; size *= 2) {
    if (start + size >= end) return file.read(start, end)
    const bytes = await file.read(start, start + size)
    const stop = bytes.lastIndexOf(NEWLINE) + 1
    if (stop > 0) return bytes.subarray(0, stop)
  }
}

type Match = { n: number; bytes: number; item: Data }

/** The lines of a chunk that match, in order. */
function matches(chunk: Buffer, query: Query | JobQuery): Match[] {
  const found = new Map<number, Match>()
  for (const alternative of query.anyOf) {
    for (const text of textsOf(alternative))
      for (let at = chunk.indexOf(text); at !== -1; ) {
        const start = chunk.lastIndexOf(NEWLINE, at) + 1
        const end = chunk.indexOf(NEWLINE, at) + 1
        if (!found.has(start)) {
          const item = readMatch(chunk.toString('utf8', start, end), query.log, alternative)
          if (item !== null) found.set(start, { n: Number(item.n), bytes: weightOf(item, end - start), item })
        }
        at = end === 0 ? -1 : chunk.indexOf(text, end)
      }
  }
  const all = [...found.values()].sort((a, b) => a.n - b.n)
  return 'job' in query ? all.filter(({ item }) => namesJob(item, query.job)) : all
}

/** Every matching line contains at least one of these texts. */
function textsOf(alternative: Data): Iterable<string> {
  const [field] = Object.entries(alternative)
  if (field === undefined) return ['{"n":']
  const text = `${JSON.stringify(field[0])}:${JSON.stringify(field[1])}`
  return new Set([escapeJson(text), text])
}

/** A line as clients see it, or null if it does not have all fields of the alternative. */
function readMatch(line: string, log: string, alternative: Data): Data | null {
  const item = readItem(line, log)
  for (const [name, value] of Object.entries(alternative)) if (item[name] !== value) return null
  return item
}
