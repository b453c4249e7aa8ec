/**
 * Creates, finds and deletes the files of the journal. They are the segments `journal-<n>.wal`, where n counts up, and
 * the free files `journal-<k>.free`, which become segments later.
 *
 * Writing to a file that already has its disk blocks takes half as long as extending a file. So a segment is made from
 * a free file, which was filled beforehand or is an old segment. Records are written in groups, and the commit line
 * that ends a group contains its segment's number, so groups left over from an earlier use are never mistaken for new
 * ones.
 */
import { createWriteStream, fstatSync, openSync, renameSync, rmSync, statSync } from 'node:fs'
import { readdir, rename, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'

export const SEGMENT_BYTES = 16 << 20
const LEAST_SEGMENT_BYTES = 256 << 10
/** With its free files, the journal has up to six segments. So it takes at most a tenth of a small disk. */
export const segmentBytesFor = (diskBytes: number): number =>
  Math.min(SEGMENT_BYTES, Math.max(LEAST_SEGMENT_BYTES, 2 ** Math.floor(Math.log2(diskBytes / 64))))
export const SEGMENT_ENDING = '.wal'
/**
 * What a free file is filled with. With zeros, tools such as grep would take a segment for a binary file. The piece is
 * small because newer Linux kernels cache a file in units as large as the writes that made it, and every later write
 * and fsync goes through a whole unit.
 */
const FILLING = Buffer.alloc(64 << 10, '\n')
const FILE_NAME = /^journal-(\d+)(\.\w+)$/

export type JournalSegment = {
  number: number
  descriptor: number
  /** The offset at which the next group is written. */
  end: number
  /** The number of groups that were written, including those without a record. */
  commits: number
  /** The number of groups up to the last one that contains a record. */
  groups: number
  /**
   * The length of its file on disk when the segment was made; 0 if the file has no blocks yet. No crash makes the file
   * shorter than this.
   */
  bytes: number
}

export const segmentPath = (directory: string, number: number, ending = SEGMENT_ENDING): string =>
  join(directory, `journal-${number}${ending}`)
const freePath = (directory: string, number: number): string => join(directory, `journal-${number}.free`)
/** The name of a free file while it is being written. */
const unfinishedPath = (directory: string): string => join(directory, 'journal.free.new')

/** Finds the numbers of the segments and of the free files in a directory, both sorted. */
export async function findSegments(
  directory: string,
  ending = SEGMENT_ENDING,
): Promise<{ used: number[]; free: number[] }> {
  const used: number[] = []
  const free: number[] = []
  for (const name of await readdir(directory)) {
    const match = FILE_NAME.exec(name)
    if (match?.[2] === ending) used.push(Number(match[1]))
    else if (match?.[2] === '.free') free.push(Number(match[1]))
  }
  const ascending = (a: number, b: number): number => a - b
  return { used: used.sort(ascending), free: free.sort(ascending) }
}

/** Makes a segment, from a free file if there is one. The caller must fsync the directory. */
export function makeSegment(directory: string, number: number, free: number | undefined): JournalSegment {
  const path = segmentPath(directory, number)
  if (free !== undefined) renameSync(freePath(directory, free), path)
  const descriptor = openSync(path, free === undefined ? 'w' : 'r+')
  return { number, descriptor, end: 0, commits: 0, groups: 0, bytes: fstatSync(descriptor).size }
}

/**
 * Makes a free file.
 * @param bytes its length, a multiple of 4 KiB
 * @throws any error from writing, such as ENOSPC; then no file is left behind
 */
export async function makeFree(directory: string, number: number, bytes: number): Promise<void> {
  const path = unfinishedPath(directory)
  const pieces = Array.from({ length: Math.ceil(bytes / FILLING.length) }, (_, at) =>
    FILLING.subarray(0, bytes - at * FILLING.length),
  )
  try {
    // The stream takes one piece at a time, so it joins none.
    await pipeline(Readable.from(pieces), createWriteStream(path, { flush: true, highWaterMark: 1 }))
    await rename(path, freePath(directory, number))
  } catch (error) {
    await unlink(path).catch(() => {})
    throw error
  }
}

export const deleteFree = (directory: string, number: number): void =>
  rmSync(freePath(directory, number), { force: true })

/**
 * Releases a segment that is no longer needed.
 * @param free the number under which its file is kept for later use; null to delete it
 * @param bytes the length that a new file would get
 * @returns whether the file was kept
 */
export async function releaseSegment(
  directory: string,
  number: number,
  free: number | null,
  bytes: number,
): Promise<boolean> {
  const path = segmentPath(directory, number)
  const { size } = statSync(path)
  // A file that is too short, or far longer than needed, is not worth keeping.
  if (free === null || size < bytes || size > 2 * bytes) {
    await unlink(path)
    return false
  }
  await rename(path, freePath(directory, free))
  return true
}

/**
 * What must exist of a journal segment: the number of groups up to the last one with a record, and the least length of
 * the file. If both are 0, the file may be missing, because it was about to be made.
 */
export type ExpectedSegment = { segment: number; groups: number; bytes: number }
