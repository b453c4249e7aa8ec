/**
 * One page of `queue:search`. It reads the messages and the queue's failures backwards, side by side.
 *
 * - The pages together have every job that matched when the search began and that `queue.job` still knows, and no job
 *   that is erased or has expired. The cursor is a position, so any server can go on, also after a compaction.
 * - A page reads a bounded number of bytes and jobs, and lets the server work after each chunk.
 */

import { NEWLINE, positionAt } from '../../core/records/lines.ts'
import type { Data } from '../../protocol/envelope.ts'
import { splitError } from '../../protocol/job-error.ts'
import type { Large } from '../../protocol/large.ts'
import type { Payload } from '../../protocol/payload/payload.ts'
import { CATALOG } from '../../services/logs.ts'
import { PUBLICATIONS } from '../../services/publication.ts'
import { mayBeInBacklog } from '../../services/queues/backlog.ts'
import { QUEUES_LOG } from '../../services/queues/logs.ts'
import { isClosedIn } from '../../services/queues/reads/job-history.ts'
import { contains, fold, mayContain, withBytesAsText } from '../../services/queues/reads/matching.ts'
import type { Queue } from '../../services/queues/types.ts'
import { type FoundJob, type FoundPage, LEASE_RAN_OUT } from '../../services/queues/view.ts'
import { lowWaterMarkIn } from '../../store/compaction/manifest.ts'
import { readItem } from '../../store/files/item.ts'
import { inMemory, offsetAfter, type Range, type Readable } from '../../store/files/lines.ts'
import { chunkBefore } from '../../store/files/query.ts'
import { type Completion, type Files, floorOf, MissingLines, previewOf } from './completion.ts'
import type { AskedJob } from './results.ts'

const CHUNK_BYTES = 64 * 1024
const PAGE_BYTES = 4 << 20
const PAGE_JOBS = 25

export type Searched = {
  files: Files
  completion: Completion
  queue: Queue
  see(n: number): AskedJob
  position(): number
  /** Q120: not even a cursor may tell the reader that a closed job matches. */
  onlyOpen?: boolean
}

/** `at` is the position of the line that matches. One line may have the errors of 1,000 jobs. */
type Match = { at: number; n: number; error?: string }

/** The lines of a log after a position that have these fields. Only those with the text `mark` are parsed. */
type Source = {
  log: string
  after: number
  fields: Data
  mark: string
  mayMatch(chunk: Buffer): boolean
  matchesIn(item: Data): Match[]
}

/** It has read all lines from the position `reached` on. */
type Scan = Source & { file: Readable; rest: Range; reached: number }

const newestFirst = (a: Match, b: Match): number => b.at - a.at || b.n - a.n

export async function search(searched: Searched, text: string, before: string | null): Promise<FoundPage> {
  const [at = searched.position() + 1, n = 0] = before?.split('.').map(Number) ?? []
  const sources = sourcesOf(searched, fold(text), await beginningOf(searched))
  const scans = await Promise.all(sources.map((source) => begin(searched, source, at)))
  const matches: Match[] = []
  const reached = (): number => Math.max(...scans.map((scan) => scan.reached))
  const settled = (): Match[] => matches.filter((match) => match.at >= reached())
  for (let bytes = 0; reached() > 0 && bytes < PAGE_BYTES && settled().length <= PAGE_JOBS;) {
    const scan = scans.find((one) => one.reached === reached())!
    const chunk = await nextChunk(scan)
    for (const item of itemsIn(chunk, scan))
      matches.push(...scan.matchesIn(item).filter((match) => newestFirst({ at, n }, match) < 0))
    bytes += Math.max(CHUNK_BYTES, chunk.length)
    await new Promise((resolve) => setImmediate(resolve))
  }
  const found = settled().sort(newestFirst)
  const jobs = new Map<number, FoundJob | null>()
  for (const match of found.slice(0, PAGE_JOBS))
    if (!jobs.get(match.n)) jobs.set(match.n, await describe(searched, match))
  const last = found.length > PAGE_JOBS ? found[PAGE_JOBS - 1]! : { at: reached(), n: 0 }
  const page = { jobs: [...jobs.values()].filter((job) => job !== null), next: null, searched: 1 }
  return last.at === 0 ? page : { ...page, next: `${last.at}.${last.n}`, searched: await shareFrom(scans, last.at) }
}

/** No message up to this position is a job. The state has forgotten it, and the line with it may have expired. */
async function beginningOf({ files, queue: { name, since } }: Searched): Promise<number> {
  const query = { log: QUEUES_LOG, anyOf: [{ queue: name }], limit: 1, after: since - 1, before: null }
  const from = (await files.query(query, since)).items[0]?.from
  return from === 'last' ? since : Number(from ?? 0)
}

function sourcesOf(searched: Searched, folded: string, after: number): Source[] {
  const { queue, see } = searched
  // No line has this error.
  const wantsRunOut = contains(LEASE_RAN_OUT, folded)
  const mayMatch = (chunk: Buffer): boolean => wantsRunOut || mayContain(chunk.toString(), folded)
  const ofMessage = ({ n, payload, large, message, key, dedupe, meta }: Data): Match[] => {
    const text = (large as Large | undefined)?.preview ?? (payload as Payload | undefined)?.text ?? String(message)
    const match = { at: n as number, n: n as number }
    const texts = [withBytesAsText(text), key, dedupe, JSON.stringify(meta)]
    const hasText = texts.some((one) => typeof one === 'string' && contains(one, folded))
    const isMatch = hasText || (wantsRunOut && see(match.n).seen.error !== undefined)
    return isMatch && isKept(searched, match) ? [match] : []
  }
  const ofFailures = ({ n: at, failed = [] }: Data): Match[] =>
    (failed as Data[])
      .map(({ n, error }) => ({ at: at as number, n: n as number, error: splitError(String(error)).error }))
      .filter((match) => contains(match.error, folded) && isKept(searched, match))
  return [
    { log: PUBLICATIONS, after, fields: { channel: queue.channel.name }, mark: '{', mayMatch, matchesIn: ofMessage },
    // Earlier lines are those of a deleted queue with the same name.
    {
      log: QUEUES_LOG,
      after: queue.since,
      fields: { queue: queue.name },
      mark: '"failed":[',
      mayMatch,
      matchesIn: ofFailures,
    },
  ]
}

/** Expired lines stay in the files for a while. Those of an open job do not expire. */
function isKept({ files, queue, onlyOpen }: Searched, { at, n }: Match): boolean {
  if (onlyOpen && !queue.jobs.has(n) && !mayBeInBacklog(queue, n)) return false
  const { name } = queue.channel
  return (
    queue.jobs.has(n) ||
    (n > floorOf(files, name) && (at === n || at > lowWaterMarkIn(files.manifest(), QUEUES_LOG, name)))
  )
}

async function begin({ files }: Searched, source: Source, upTo: number): Promise<Scan> {
  const { log, after } = source
  if (files.isBehind(log)) throw new MissingLines()
  const file = files.readable(log) ?? inMemory(log, Buffer.alloc(0))
  const rest = { start: await offsetAfter(file, after), end: await offsetAfter(file, upTo) }
  return { ...source, file, rest, reached: upTo + 1 }
}

async function nextChunk(scan: Scan): Promise<Buffer> {
  const { log, fields, file, rest } = scan
  const query = { log, anyOf: [fields], limit: 1, before: null, after: null }
  const part = rest.start >= rest.end ? null : file.index ? await file.index.narrow(query, rest, true) : rest
  const chunk = part === null ? Buffer.alloc(0) : await chunkBefore(file, part, CHUNK_BYTES)
  rest.end = part === null ? rest.start : part.end - chunk.length
  scan.reached = rest.start < rest.end ? positionAt(chunk, 0) : 0
  return chunk
}

function* itemsIn(chunk: Buffer, { log, fields, mark, mayMatch }: Source): Generator<Data> {
  if (!chunk.includes(mark) || !mayMatch(chunk)) return
  const [name, value] = Object.entries(fields)[0]!
  for (let at = chunk.indexOf(mark); at !== -1;) {
    const end = chunk.indexOf(NEWLINE, at) + 1 || chunk.length
    const item = readItem(chunk.toString('utf8', chunk.lastIndexOf(NEWLINE, at) + 1, end), CATALOG.of(log))
    if (item[name] === value) yield item
    at = chunk.indexOf(mark, end)
  }
}

/** @returns null if the message is erased, or has never been a job of this queue */
async function describe(searched: Searched, match: Match): Promise<FoundJob | null> {
  const { completion, see, position, queue, onlyOpen } = searched
  const { seen, known } = see(match.n)
  const job = await completion.job(seen, known, null, position())
  if (job === null || job === 'erased' || (onlyOpen && isClosedIn(job))) return null
  const message = await completion.messageAt(match.n)
  if (message === null || message === 'hidden') return null
  const { n, state, attempt, error } = { ...job, ...match }
  const timestamp = message.timestamp as number
  const preview = previewOf(message, true)
  const id = queue.isWorkflow && typeof message.dedupe === 'string' && { id: message.dedupe }
  return { n, ...id, state, attempt, timestamp, preview, ...(error !== undefined && { error }) }
}

/** The share of the files' bytes that come after a position. */
async function shareFrom(scans: readonly Scan[], at: number): Promise<number> {
  let read = 0
  let all = 1
  for (const { file, rest } of scans) {
    read += file.length - Math.max(rest.start, await offsetAfter(file, at))
    all += file.length - rest.start
  }
  return read / all
}
