/** Compares a file with its checksums, and finds the flipped bits that explain a mismatch. It changes no file. */
import { createHash } from 'node:crypto'
import { closeSync, openSync, readSync, statSync } from 'node:fs'
import { correctBit, isBlockOfLines } from '../../core/records/correct.ts'
import { BLOCK_BYTES, BlockSums, wrongBlocks } from '../../core/records/sums.ts'
import { readChecked, sha256Of } from '../../platform/disk/checked-json.ts'
import type { FileState } from '../../store/files/sums.ts'

export const CHUNK_BYTES = 64 * BLOCK_BYTES
/** Trying every bit of a file against its SHA-256 takes quadratic time: some ten seconds at this size. */
const MAX_SEARCHED_BYTES = 48 << 10
/** The end of a checked JSON file, which its checksum does not cover, is no longer than this. */
const TRAILER_BYTES = 24

export type CheckedFile = {
  path: string
  size: number
  /** How many of its first bytes have checksums. */
  covered: number
  /** By offset, the blocks in which a flipped bit was put right. */
  corrected: Map<number, Buffer>
  /** The offsets of the blocks that stay wrong. */
  wrong: Set<number>
}

export const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0

/** Bytes that are missing, or that the disk cannot read, are zeros. */
export function readBytes(path: string, from: number, to: number): Buffer {
  const bytes = Buffer.alloc(Math.max(0, to - from))
  if (sizeOf(path) <= from) return bytes
  const descriptor = openSync(path, 'r')
  const fill = (start: number, end: number): boolean => {
    try {
      for (let at = start, count = 1; at < end && count > 0; at += count)
        count = readSync(descriptor, bytes, at, end - at, from + at)
      return true
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EIO') throw error
      return false
    }
  }
  try {
    if (!fill(0, bytes.length))
      for (let at = 0; at < bytes.length; at += BLOCK_BYTES) fill(at, Math.min(at + BLOCK_BYTES, bytes.length))
  } finally {
    closeSync(descriptor)
  }
  return bytes
}

export const readAll = (path: string): Buffer => readBytes(path, 0, sizeOf(path))

/** Reads with the corrections. */
export function readCorrected({ path, corrected }: CheckedFile, from: number, to: number): Buffer {
  const bytes = readBytes(path, from, to)
  for (const [at, block] of corrected)
    if (at < to && at + block.length > from) block.copy(bytes, Math.max(0, at - from), Math.max(0, from - at))
  return bytes
}

export const isDamaged = ({ corrected, wrong }: CheckedFile): boolean => corrected.size + wrong.size > 0

/**
 * @param stated undefined if no checksums are known
 * @param isPlausible as for `correctBit`; by default the file must be one of lines
 */
export function checkBlocks(path: string, stated: FileState | undefined, isPlausible = isBlockOfLines): CheckedFile {
  const covered = stated?.bytes ?? 0
  const file: CheckedFile = { path, size: sizeOf(path), covered, corrected: new Map(), wrong: new Set() }
  if (stated === undefined) return file
  if ('sha256' in stated) {
    const hash = createHash('sha256')
    for (let from = 0; from < covered; from += CHUNK_BYTES)
      hash.update(readBytes(path, from, Math.min(from + CHUNK_BYTES, covered)))
    if (hash.digest('hex') !== stated.sha256) for (let at = 0; at < covered; at += BLOCK_BYTES) file.wrong.add(at)
    return file
  }
  const sums = BlockSums.from(stated).snapshot()
  for (let from = 0; from < covered; from += CHUNK_BYTES) {
    const chunk = readBytes(path, from, Math.min(from + CHUNK_BYTES, covered))
    for (const at of wrongBlocks(sums, chunk, from)) {
      const block = Buffer.from(chunk.subarray(at - from, at - from + BLOCK_BYTES))
      const isComplete = at + block.length <= file.size
      if (isComplete && correctBit(block, sums.of(at / BLOCK_BYTES), isPlausible)) file.corrected.set(at, block)
      else file.wrong.add(at)
    }
  }
  return file
}

/** A small file that has one checksum. `bytes` is null if it is missing, or damaged in more than one bit. */
export type WholeFile = CheckedFile & { bytes: Buffer | null }

function checkWhole(path: string, isRight: (bytes: Buffer) => boolean, correct: (bytes: Buffer) => boolean): WholeFile {
  const bytes = readAll(path)
  const file = checkBlocks(path, undefined)
  if (isRight(bytes)) return { ...file, bytes }
  if (correct(bytes) && isRight(bytes)) return { ...file, corrected: new Map([[0, bytes]]), bytes }
  return { ...file, wrong: new Set([0]), bytes: null }
}

/** Leaves the bit flipped with which `isRight` holds. */
function tryBitsOf(bytes: Buffer, at: number, isRight: () => boolean): boolean {
  for (let bit = 1; bit < 0x100; bit <<= 1) {
    bytes[at]! ^= bit
    if (isRight()) return true
    bytes[at]! ^= bit
  }
  return false
}

function isCheckedJson(bytes: Buffer): boolean {
  try {
    readChecked(bytes.toString())
    return true
  } catch {
    return false
  }
}

/** For a file that `showChecked` has made. */
export const checkJson = (path: string): WholeFile =>
  checkWhole(path, isCheckedJson, (bytes) => {
    const start = Math.max(0, bytes.length - TRAILER_BYTES)
    for (let at = start; at < bytes.length; at++) if (tryBitsOf(bytes, at, () => isCheckedJson(bytes))) return true
    const trailer = /,\n {2}"crc": (\d+)\n}\n$/.exec(bytes.toString('latin1', start))
    return trailer !== null && correctBit(bytes.subarray(0, start + trailer.index), Number(trailer[1]))
  })

export const checkHashed = (path: string, sha256: string): WholeFile =>
  checkWhole(
    path,
    (bytes) => sha256Of(bytes) === sha256,
    (bytes) => {
      const before = createHash('sha256')
      for (let at = 0; at < bytes.length && bytes.length <= MAX_SEARCHED_BYTES; at++) {
        if (tryBitsOf(bytes, at, () => before.copy().update(bytes.subarray(at)).digest('hex') === sha256)) return true
        before.update(bytes.subarray(at, at + 1))
      }
      return false
    },
  )
