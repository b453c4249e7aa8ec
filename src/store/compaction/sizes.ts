/**
 * K24: with `countsJobs`, a channel's messages and its lines about jobs share one size, with the pieces of both. The
 * oldest lines go, whichever file has them. So each such channel needs one position for both files.
 */

import type { LogCatalog } from '../../protocol/logs.ts'
import { policyOf } from '../../protocol/storage.ts'
import { ALL, bytesByOwner, type RetentionLimits, TOLERANCE } from './expiry.ts'
import type { ArchivedLog, ChannelSummary, LogPart, NamedUpload } from './manifest.ts'
import type { Streams } from './streams.ts'

/** A part of either log. `read` visits those lines of some owners that have not expired. */
export type SizedPart = {
  log: string
  part: LogPart
  read(owners: ReadonlySet<string>, visit: (owner: string, n: number, bytes: number) => void): void
}

/** Lines of one channel and log. With `source`, they are all of that part, and can be split by reading it. */
type Run = Required<Pick<ChannelSummary, 'first' | 'last' | 'bytes'>> & { log: string; source?: SizedPart }

/** Lines that are read are joined into runs of this share of the size, which bounds the memory and the error. */
const GRAIN = 1 / 256

/** K38: a stream's lines about jobs may take this share beside its size. They then expire with its messages. */
const BESIDE_STREAM = 1 / 4

const sumOf = (runs: readonly Run[]): number => runs.reduce((sum, { bytes }) => sum + bytes, 0)

/** The last position from which the lines would exceed a size, if each run had all its bytes at one of its ends. */
function overflowAt(runs: Run[], end: 'first' | 'last', size: number): number {
  let left = size
  for (const run of runs.sort((a, b) => b[end] - a[end])) {
    left -= run.bytes
    if (left < 0) return run[end]
  }
  return 0
}

/**
 * @param results the large results that have not expired
 * @returns for each channel that is too large, the position up to which its lines go
 */
export function findOverflows(
  limits: RetentionLimits,
  parts: readonly SizedPart[],
  results: readonly NamedUpload[],
  streams: Streams,
): Map<string, number> {
  const { catalog, policies, holds, eager } = limits
  const channels = new Map<string, { size: number; runs: Run[] }>()
  const add = (name: string, run: Run): void => {
    const policy = name === ALL ? null : policyOf(policies, name)
    if (policy?.countsJobs && !channels.has(name)) channels.set(name, { size: policy.bytes, runs: [] })
    channels.get(name)?.runs.push(run)
  }
  for (const source of parts)
    for (const { name, first, last = source.part.last, bytes } of source.part.owners)
      add(name, { log: source.log, first, last, bytes, source })
  for (const [, log, n, name, bytes] of results) add(name, { log, first: n, last: n, bytes })

  const toRead = new Map(parts.map((part) => [part, new Set<string>()]))
  for (const [name, channel] of channels) {
    const { size, runs } = channel
    const tolerated = eager ? 0 : TOLERANCE * size
    const earliest = overflowAt(runs, 'first', size)
    const latest = overflowAt(runs, 'last', size)
    const loaded = holds.loaded.get(name) ?? Infinity
    const ofJobs = runs.filter(({ log }) => log === catalog.jobs.log)
    const mayGo = ({ log, first }: Run): boolean => first <= latest && (log === catalog.jobs.log || first <= loaded)
    // Where the messages are nearly all, `Expiry` meets the size without a second reading.
    if (sumOf(runs) <= size + tolerated || 2 * sumOf(ofJobs) <= tolerated || !runs.some(mayGo)) {
      channels.delete(name)
      continue
    }
    if (streams.channels.has(name) && sumOf(ofJobs) <= BESIDE_STREAM * size) {
      streams.oversized.add(name)
      channels.delete(name)
      continue
    }
    const isInDoubt = ({ source, first, last }: Run): boolean =>
      source !== undefined && last > earliest && first <= latest
    for (const { source } of runs.filter(isInDoubt)) toRead.get(source!)!.add(name)
    channel.runs = runs.filter((run) => !isInDoubt(run))
  }

  for (const [{ log, read }, names] of toRead) {
    if (names.size === 0) continue
    const open = new Map<string, Run>()
    read(names, (name, n, bytes) => {
      const { size, runs } = channels.get(name)!
      const run = open.get(name)
      if (run !== undefined && run.bytes + bytes <= GRAIN * size) {
        run.last = n
        run.bytes += bytes
      } else runs.push(open.set(name, { log, first: n, last: n, bytes }).get(name)!)
    })
  }
  return new Map([...channels].map(([name, { size, runs }]) => [name, overflowAt(runs, 'first', size)]))
}

/** What `countsJobs` adds to the size of each channel in a snapshot. */
export function bytesAboutJobs(
  { jobs }: LogCatalog,
  { pieces, head }: ArchivedLog,
  uploads: readonly NamedUpload[] = [],
): Map<string, number> {
  const sizes = bytesByOwner([...pieces, head])
  for (const [, log, , name, bytes] of uploads) if (log === jobs.log) sizes.set(name, (sizes.get(name) ?? 0) + bytes)
  return sizes
}
