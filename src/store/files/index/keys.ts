/**
 * Extracts from log lines the keys by which they are indexed, and from a query the keys that it needs. A key is a
 * 31-bit hash of a field's value, such as a channel's name, or of a group of neighbouring job numbers. A line that
 * matches a query has the keys that the query wants; other lines may have them too, which only costs time. Keys are
 * stored, so any change to them needs a new format (records.ts).
 *
 * Lines about jobs also have keys for their kind and for single jobs.
 *
 * Lines are JSON, but are searched as bytes, because parsing every appended line would be too slow. For example, if
 * `channel` is indexed, a line with `,"channel":"news"` gets the key of "news", and a query for that channel wants the
 * same key. A job is identified by a position, and a line about jobs names them in lists. A query has alternatives
 * (`anyOf`), each a set of field values, and a line must match one alternative completely.
 */

import { NEWLINE } from '../../../core/records/lines.ts'

import { closingQuote, isAt } from '../../../protocol/bytes.ts'
import type { JobLines, LogDeclaration } from '../../../protocol/logs.ts'
import type { JobQuery, Query } from '../../../protocol/service.ts'

/** For each alternative of a query, the keys that a matching line must have. `job` is one that it must name, if any. */
export type WantedKeys = { alternatives: number[][]; job: number | null }
/** Receives the keys and the job numbers that are found in lines. `at` is the offset of the job's number. */
export type KeySink = { key(key: number): void; job(job: number, at: number): void }

/**
 * An indexed field. `text` is how it begins in a line, and `skips` is the table of Horspool's search for that text.
 * `seed` starts its hash, so that equal values of different fields get different keys.
 */
type Field = { name: string; text: Buffer; skips: Uint8Array; seed: number }
/** What is indexed in one log. `lists` has the texts with which the lists of jobs begin in a line. */
export type IndexedFields = { fields: readonly Field[]; lists: readonly Buffer[] | null }

const QUOTE = 0x22
const BACKSLASH = 0x5c
const ZERO = 0x30
const NINE = 0x39
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d
const OPEN_BRACKET = 0x5b
const CLOSE_BRACKET = 0x5d
const COMMA = 0x2c
/** Jobs are mostly finished in order, so this many consecutive positions share a key. */
const JOBS_PER_KEY = 64
const JOB_NUMBER_FIELD = Buffer.from('"n":')

/** @returns null if the log has no index */
export function indexedFieldsOf({ indexed, jobs }: LogDeclaration): IndexedFields | null {
  if (indexed === undefined) return null
  const fields = [...indexed, ...(jobs ? [jobs.kind] : [])].map((name, index): Field => {
    const text = Buffer.from(`,"${name}":"`)
    const skips = new Uint8Array(256).fill(text.length)
    for (let at = 0; at < text.length - 1; at++) skips[text[at]!] = text.length - 1 - at
    return { name, text, skips, seed: mix(index + 1) }
  })
  return { fields, lists: jobs ? listsOf(jobs) : null }
}

/** @returns null if the query can match lines with any keys */
export function wantedBy({ fields, lists }: IndexedFields, query: Query | JobQuery): WantedKeys | null {
  const job = lists !== null && 'job' in query ? query.job : null
  const alternatives = query.anyOf.map((alternative) =>
    fields.flatMap(({ name, seed }) => {
      const value = alternative[name]
      return typeof value === 'string' ? keyOfText(seed, value) : []
    }),
  )
  // An alternative without an indexed field can match any line, so the index cannot help unless a job is wanted.
  return job === null && alternatives.some((keys) => keys.length === 0) ? null : { alternatives, job }
}

/** @returns a test of whether the line in bytes [start, end) names a job. It is much faster than parsing the line. */
export function createJobMatcher(lines: JobLines, job: number): (bytes: Buffer, start: number, end: number) => boolean {
  const lists = listsOf(lines)
  return (bytes, start, end) => {
    let isNamed = false
    noteJobs(lists, bytes, start, end, (namedJob) => {
      isNamed ||= namedJob === job
    })
    return isNamed
  }
}

const listsOf = ({ lists }: JobLines): Buffer[] => lists.map((name) => Buffer.from(`"${name}":[`))

/** Reports the keys of the whole lines in bytes [from, to). It runs for every publication, and allocates nothing. */
export function extractKeys(
  { fields, lists }: IndexedFields,
  bytes: Buffer,
  from: number,
  to: number,
  sink: KeySink,
): void {
  for (let start = from, end = from; start < to; start = end) {
    // In most lines the next brace begins the next line, so one search finds both.
    const found = bytes.indexOf(OPEN_BRACE, start + 1)
    const brace = found === -1 || found > to ? to : found
    end = bytes[brace - 1] === NEWLINE ? brace : bytes.indexOf(NEWLINE, brace) + 1
    for (let index = 0; index < fields.length; index++) {
      const field = fields[index]!
      for (let at = nextValue(field, bytes, start, end); at !== -1; at = nextValue(field, bytes, at, end)) {
        sink.key(keyAt(field.seed, bytes, at, end))
        // A match before the first nested object is the line's own field, so the rest need not be searched. A later
        // match may be inside a user's payload, so the search goes on, and every match is reported.
        if (at <= brace) break
      }
    }
    if (lists !== null) noteJobs(lists, bytes, start, end, sink.job)
  }
}

/** Where the next value of a field begins, after its quote; -1 if there is none. */
function nextValue({ text, skips }: Field, bytes: Buffer, from: number, to: number): number {
  for (let last = from + text.length - 1; last < to; last += skips[bytes[last]!]!)
    if (bytes[last] === QUOTE && isAt(bytes, last + 1 - text.length, text)) return last + 1
  return -1
}

/** The key of the JSON string whose content begins at an offset. It is the same however the string is escaped. */
function keyAt(seed: number, bytes: Buffer, start: number, limit: number): number {
  let hash = seed
  for (let at = start; at < limit && bytes[at] !== QUOTE; at++) {
    if (bytes[at] === BACKSLASH)
      return keyOfText(seed, JSON.parse(bytes.toString('utf8', start - 1, closingQuote(bytes, at, limit) + 1)))
    hash = hashByte(hash, bytes[at]!)
  }
  return mix(hash)
}

/**
 * Reports the jobs in a line's lists, whose items are numbers (at depth 2) or objects with `n` (at depth 3). It follows
 * the nesting of the JSON, so that the numbers in a job's result are not taken for jobs.
 */
function noteJobs(lists: readonly Buffer[], bytes: Buffer, start: number, end: number, note: KeySink['job']): void {
  let depth = 0
  let isInList = false
  for (let at = start; at < end; at++) {
    const byte = bytes[at]
    if (byte === QUOTE) {
      const closing = closingQuote(bytes, at + 1, end)
      if (depth === 1) isInList = bytes[closing + 2] === OPEN_BRACKET && beginsList(lists, bytes, at)
      else if (depth === 3 && isInList && isAt(bytes, at, JOB_NUMBER_FIELD))
        noteJob(bytes, at + JOB_NUMBER_FIELD.length, note)
      at = closing
    } else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) depth++
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) depth--
    if (depth === 2 && isInList && (byte === OPEN_BRACKET || byte === COMMA)) noteJob(bytes, at + 1, note)
  }
}

function beginsList(lists: readonly Buffer[], bytes: Buffer, at: number): boolean {
  for (let index = 0; index < lists.length; index++) if (isAt(bytes, at, lists[index]!)) return true
  return false
}

/** Notes the number that begins at an offset, if one does. */
function noteJob(bytes: Buffer, start: number, note: KeySink['job']): void {
  let job = 0
  let at = start
  for (; bytes[at]! >= ZERO && bytes[at]! <= NINE; at++) job = job * 10 + bytes[at]! - ZERO
  if (at > start) note(job, start)
}

export const keyOfGroup = (job: number): number => mix(Math.floor(job / JOBS_PER_KEY))
/** An index leaf records this key for a few jobs of a group, and `keyOfRest` for the group's other jobs (leaf.ts). */
export const keyOfJob = (job: number): number => mix(-job)
export const keyOfRest = (job: number): number => mix(keyOfGroup(job) ^ (1 << 30))
const keyOfText = (seed: number, text: string): number => mix(Buffer.from(text).reduce(hashByte, seed))

/** FNV-1a. */
const hashByte = (hash: number, byte: number): number => Math.imul(hash ^ byte, 16777619)

/** The finaliser of MurmurHash3, truncated to 31 bits, which V8 passes around without allocating. */
function mix(hash: number): number {
  const once = Math.imul(hash ^ (hash >>> 16), 2246822507)
  const twice = Math.imul(once ^ (once >>> 13), 3266489909)
  return (twice ^ (twice >>> 16)) >>> 1
}
