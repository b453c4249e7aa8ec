/**
 * Answers a query about one log, such as a channel's history, with a page of matching lines, oldest first. The log is
 * scanned in chunks, except for the parts that its index rules out, and only lines that contain the exact text of a
 * wanted field are parsed. A page scans a limited number of bytes; at that limit it returns the matches so far and
 * where to continue. Lines that are erased never match, nor do those up to their channel's low-water mark, the position
 * of its newest expired line.
 *
 * A query matches a line that has all field values of any one alternative in `anyOf`. A query with `job` also requires
 * that the line names that job. With `after`, pages go forwards from that position; without it, the first page has the
 * newest lines, and pages go backwards.
 */

import { lastPosition, NEWLINE, positionAt } from '../../core/records/lines.ts'
import type { Data } from '../../protocol/envelope.ts'
import { escapeJson } from '../../protocol/escape.ts'
import { channelIn, jobsIn, type LogDeclaration } from '../../protocol/logs.ts'
import type { JobQuery, Query } from '../../protocol/service.ts'
import { createJobMatcher } from './index/keys.ts'
import { readItem, weightOf } from './item.ts'
import {
  bufferForChunks,
  chunkAfter,
  type Index,
  linesAround,
  offsetAfter,
  type Range,
  type Readable,
} from './lines.ts'
import { marksOfFile, NO_LOW_WATER_MARKS } from './low-water-marks.ts'
import type { WholeLog } from './whole.ts'

/**
 * Most queries are for a few recent lines, so the first chunk is small. Each further chunk is twice as large, up to
 * CHUNK_BYTES.
 */
const FIRST_CHUNK_BYTES = 16 * 1024
const CHUNK_BYTES = 512 * 1024
/** The maximum number of bytes scanned for a page. */
const MAX_SCAN_BYTES = 64 << 20
/** The maximum size of a page's lines. A reply is a single frame. */
const MAX_PAGE_BYTES = 512 * 1024
/** Up to this size, searching the last lines in memory is cheaper than asking the index and the disk. */
const UNINDEXED_BYTES = 256 * 1024

export type FileQuery = (Query | JobQuery) & {
  /** The scan stops at the first item for which this holds, and there is no next page. */
  endsWith?(item: Data): boolean
  /** The page has only the items for which this holds. */
  keeps?(item: Data): boolean
}

export type Page = {
  items: Data[]
  /** The value of `before` for the next page, or of `after` if the query has `after`; null if this is the last page. */
  next: number | null
  /** The low-water mark: lines that would match may have expired up to this position. Missing if none has. */
  floor?: number
}

/**
 * @param log null if the log has no file yet
 * @param upTo the last position that the answer may contain
 * @throws {DamageError} if the bytes read are damaged
 */
export async function queryLines(log: WholeLog | null, query: FileQuery, upTo: number): Promise<Page> {
  if (log === null) return { items: [], next: null }
  const file = ('job' in query && cachedTailOf(log, query.after)) || log
  const last = Math.min(upTo, query.before === null ? upTo : query.before - 1)
  // The lines of an unfinished job are kept even below a low-water mark, so a query for a job ignores the marks.
  const lowWaterMarks = 'job' in query ? NO_LOW_WATER_MARKS : marksOfFile(file)
  const { lowest, highest } = lowWaterMarks.forChannels(query.anyOf.map((fields) => channelIn(file.declared, fields)))
  // All lines of the queried channels up to `lowest` have expired, so the scan skips that part of the log.
  const after = Math.max(query.after ?? 0, lowest)
  // For a job, a rough range saves the reads that exact bounds would cost. `isKept` drops the surplus lines.
  const range = await ('job' in query ? rangeAround : rangeBetween)(file, after, last)
  const isKept = ({ n, item }: Match): boolean =>
    n > after &&
    n <= last &&
    n > lowWaterMarks.of(channelIn(file.declared, item)) &&
    file.isErased?.(n, item) !== true &&
    query.keeps?.(item) !== false
  const page = await scan(file, range, query, isKept)
  return highest === 0 ? page : { ...page, floor: highest }
}

async function rangeBetween(file: Readable, after: number, last: number): Promise<Range> {
  return { start: after === 0 ? 0 : await offsetAfter(file, after), end: await offsetAfter(file, last) }
}

/** Like `rangeBetween`, but possibly with a few more lines at each end. With an index, the file is not read. */
async function rangeAround(file: Readable, after: number, last: number): Promise<Range> {
  return {
    start: (await linesAround(file, after, CHUNK_BYTES)).start,
    end: (await linesAround(file, last, CHUNK_BYTES)).end,
  }
}

/** The lines after a position, if they are all still cached. They usually are for a job whose result is awaited. */
function cachedTailOf(file: WholeLog, after: number | null): WholeLog | null {
  const bytes = after === null ? null : file.lastLines?.after(after, UNINDEXED_BYTES)
  if (bytes == null) return null
  const around = async (): Promise<Range> => ({ start: 0, end: bytes.length })
  const index: Index = { around, narrow: async (_, range) => range }
  return { ...file, length: bytes.length, index, read: async (start, end) => bytes.subarray(start, end) }
}

/** Collects a page from a byte range. If the query has no `after`, the scan goes backwards from the range's end. */
async function scan(file: WholeLog, range: Range, query: FileQuery, isKept: (match: Match) => boolean): Promise<Page> {
  const isBackwards = query.after === null
  const page: Match[] = []
  const finish = (next: number | null): Page => ({
    items: (isBackwards ? page.reverse() : page).map(({ item }) => item),
    next,
  })
  let pageBytes = 0
  let scannedBytes = 0
  let unscanned = range
  let buffer: Buffer | undefined
  for (let size = FIRST_CHUNK_BYTES; unscanned.start < unscanned.end; size = Math.min(2 * size, CHUNK_BYTES)) {
    // The index gives the next part that may contain a match, or null if no part is left.
    const part = file.index === undefined ? unscanned : await file.index.narrow(query, unscanned, isBackwards)
    if (part === null) break
    // The range that the index gives for a job may end in a long line, which growing chunks would read repeatedly.
    const isSingleRead = 'job' in query && part.end - part.start <= CHUNK_BYTES
    // A long forward scan reuses one buffer. A short scan is not worth allocating it.
    if (scannedBytes >= CHUNK_BYTES && !isBackwards) buffer ??= bufferForChunks(CHUNK_BYTES)
    const chunk = await (isBackwards ? chunkBefore : chunkAfter)(file, part, isSingleRead ? CHUNK_BYTES : size, buffer)
    for (const match of matches(file.declared, chunk, query, isBackwards)) {
      if (!isKept(match)) continue
      // One match more than fits: there is a next page.
      if (isPageFull(page, pageBytes + match.bytes, query)) return finish(page.at(-1)!.n)
      page.push(match)
      if (query.endsWith?.(match.item)) return finish(null)
      pageBytes += match.bytes
    }
    unscanned = isBackwards
      ? { ...unscanned, end: part.end - chunk.length }
      : { ...unscanned, start: part.start + chunk.length }
    scannedBytes += chunk.length
    if (scannedBytes >= MAX_SCAN_BYTES && unscanned.start < unscanned.end)
      return finish(isBackwards ? positionAt(chunk, 0) : lastPosition(chunk))
  }
  return finish(null)
}

/** Whether another match would exceed the page's limits. @param bytes the size of the page including that match */
const isPageFull = (page: readonly Match[], bytes: number, query: Query): boolean =>
  page.length > 0 && (page.length >= query.limit || bytes > MAX_PAGE_BYTES)

/** The last lines of a range: about `size` bytes, but at least one line. */
export async function chunkBefore(file: Readable, { start, end }: Range, size: number): Promise<Buffer> {
  for (; ; size *= 2) {
    if (start + size >= end) return file.read(start, end)
    // Read one byte more, to see whether the first line is whole.
    const bytes = await file.read(end - size - 1, end)
    const first = bytes.indexOf(NEWLINE) + 1
    if (first > 0 && first < bytes.length) return bytes.subarray(first)
  }
}

type Match = { n: number; bytes: number; item: Data }

/** The lines of a chunk that match. Each is parsed only when it is asked for. */
function* matches(log: LogDeclaration, chunk: Buffer, query: Query | JobQuery, isBackwards: boolean): Iterable<Match> {
  const texts = 'job' in query ? [String(query.job)] : query.anyOf.flatMap(searchTextsOf)
  // A job's digits may also occur in the results of other jobs, so a cheap test comes before the parsing.
  const namesJob = 'job' in query && log.jobs ? createJobMatcher(log.jobs, query.job) : null
  const candidateEndByStart = new Map<number, number>()
  for (const text of new Set(texts))
    for (let offset = chunk.indexOf(text); offset !== -1;) {
      const end = chunk.indexOf(NEWLINE, offset) + 1 || chunk.length
      candidateEndByStart.set(chunk.lastIndexOf(NEWLINE, offset) + 1, end)
      offset = chunk.indexOf(text, end)
    }
  for (const [start, end] of [...candidateEndByStart].sort(([a], [b]) => (isBackwards ? b - a : a - b))) {
    if (namesJob?.(chunk, start, end) === false) continue
    const item = readItem(chunk.toString('utf8', start, end), log)
    if (isMatch(log, item, query)) yield { n: Number(item.n), bytes: weightOf(item, log, end - start), item }
  }
}

/**
 * Every line that matches one alternative of a query contains one of these texts. Equal values have equal JSON, except
 * that earlier versions did not escape some characters, so there are two texts.
 */
function searchTextsOf(alternative: Data): string[] {
  const [field] = Object.entries(alternative)
  if (field === undefined) return ['{"n":']
  const text = `${JSON.stringify(field[0])}:${JSON.stringify(field[1])}`
  return [escapeJson(text), text]
}

const isMatch = ({ jobs }: LogDeclaration, item: Data, query: Query | JobQuery): boolean =>
  query.anyOf.some((alternative) => Object.entries(alternative).every(([name, value]) => item[name] === value)) &&
  (!('job' in query) || (jobs !== undefined && jobsIn(jobs, item).includes(query.job)))
