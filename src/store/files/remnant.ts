/**
 * What is left of a damaged file that no server can repair for now. A repair (assemble.ts) ends at the first block that
 * nobody supplies. `Remnant.mend` goes on past such blocks, so that the repair's copy has every block that can still be
 * had, and lists the others. A compaction can then give up exactly those, and reads the rest from the copy (K28 and K29
 * in compaction/INVARIANTS.md).
 */
import { type FileHandle, open } from 'node:fs/promises'
import { correctBit, isBlockOfLines } from '../../core/records/correct.ts'
import { BLOCK_BYTES, type Resumed, wrongBlocks } from '../../core/records/sums.ts'
import type { ByteRange } from '../../protocol/losses.ts'
import { fillChunk, type WantedFile } from './assemble.ts'
import { type Readable, readRange, readRangeLeniently, readsBy } from './lines.ts'
import { type BlockSupply, CHUNK_BYTES, MAX_WRONG_ANSWERS, requestBytes, writeChunk } from './source.ts'
import { checkedReads } from './sums.ts'

/** Each search asks the other servers for every lacking block, so it is not repeated sooner. */
const SEARCH_AGAIN_MS = 2000
/** A disk that has failed to read a block for this long will not read it again. */
const UNREADABLE_MS = 5 * 60_000

/** For a pass that takes only the blocks on this disk. */
const NOBODY: BlockSupply = { source: { name: 'nobody', give: async () => null, next() {} } }

export class Remnant {
  /** The path of the repair's copy. */
  readonly copy: string
  /** The bytes that the copy lacks. It is empty while that is not certain, as after an error. */
  ranges: ByteRange[] = []
  /** The monotonic time since which all those bytes have been lacking. */
  since = 0
  /** Only for a live file, whose copy also has the lines that were appended since the repair began. */
  live: LiveRemnant | undefined
  readonly #wanted: WantedFile
  readonly #hasLines: boolean
  #wrongChunks: number[]
  #searchedAt = Number.NEGATIVE_INFINITY
  #unreadableSince: number | null = null

  /** @param hasLines whether it is a file of lines, in which alone a flipped bit can be corrected with confidence */
  constructor(copy: string, wanted: WantedFile, hasLines: boolean) {
    this.copy = copy
    this.#wanted = wanted
    this.#hasLines = hasLines
    this.#wrongChunks = Array.from({ length: Math.ceil(wanted.sums.length / CHUNK_BYTES) }, (_, at) => at * CHUNK_BYTES)
  }

  /**
   * Puts every block that can be had into the copy.
   * @param descriptor the damaged file, if the server has it open. Its path may name another file by now.
   * @returns whether the copy has become complete
   * @throws if a file cannot be read or written. No block counts as lacking then.
   */
  async mend(supply: BlockSupply, descriptor?: number): Promise<boolean> {
    if (performance.now() - this.#searchedAt < SEARCH_AGAIN_MS) return false
    try {
      const lacking = await this.#search(supply, descriptor)
      if (this.ranges.length === 0) this.since = performance.now()
      this.ranges = lacking
      this.#wrongChunks = this.#wrongChunks.filter((at) =>
        lacking.some(([from, to]) => from < at + CHUNK_BYTES && at < to),
      )
      return lacking.length === 0
    } catch (error) {
      this.ranges = []
      if (supply.signal?.aborted) return false
      throw error
    } finally {
      this.#searchedAt = performance.now()
    }
  }

  /**
   * Reads the copy for another server, which may lack a block that this one has corrected or fetched. Without that
   * block, the two would never lack the same bytes, and so could not give any up (K28).
   * @param name by which servers ask each other for a file
   * @returns null if this is the remnant of another file
   */
  readable(name: string): Readable | null {
    const { sums } = this.#wanted
    if (name !== this.#wanted.name) return null
    const read: Readable['read'] = async (from, to) => {
      const copy = await open(this.copy)
      return readsBy(checkedReads(name, copy.fd, sums))
        .read(from, to)
        .finally(() => copy.close())
    }
    return { log: name, length: sums.length, read }
  }

  async #search(supply: BlockSupply, descriptor: number | undefined): Promise<ByteRange[]> {
    const { sums } = this.#wanted
    const lacking: ByteRange[] = []
    const copy = await open(this.copy, 'r+')
    try {
      for (const offset of this.#wrongChunks) {
        supply.signal?.throwIfAborted()
        if (await fillChunk(copy, offset, this.#wanted, NOBODY)) continue
        const chunk = Buffer.alloc(Math.min(CHUNK_BYTES, sums.length - offset))
        chunk.set(await readRangeLeniently(copy.fd, offset, offset + chunk.length))
        for (const from of wrongBlocks(sums, chunk, offset)) {
          const to = Math.min(from + BLOCK_BYTES, sums.length)
          if (await this.#mendBlock(copy, [from, to], supply, descriptor)) continue
          if (lacking.at(-1)?.[1] === from) lacking.at(-1)![1] = to
          else lacking.push([from, to])
        }
      }
    } finally {
      await copy.close()
    }
    // A request that was aborted looks like one that nobody could serve.
    supply.signal?.throwIfAborted()
    return lacking
  }

  /** An unchanged block comes first, wherever it is, and then one that a single bit makes whole. */
  async #mendBlock(copy: FileHandle, range: ByteRange, supply: BlockSupply, descriptor?: number): Promise<boolean> {
    const { name, sums, nearby } = this.#wanted
    const [from, to] = range
    const isWhole = (block: Uint8Array): boolean => block.length === to - from && !wrongBlocks(sums, block, from).length
    let found: Uint8Array | undefined
    for (let answers = 0; found === undefined && answers < MAX_WRONG_ANSWERS; answers++) {
      const received = await requestBytes(supply, name, from, to)
      if (received === null) break
      if (isWhole(received)) {
        found = received
        supply.onBytes?.(received.length)
      } else supply.source.next(name)
    }
    if (found === undefined) {
      const own = await Promise.all([...nearby, descriptor ?? []].flat().map((file) => this.#read(file, range)))
      const isCorrected = (block: Buffer): boolean =>
        this.#hasLines && block.length === to - from && correctBit(block, sums.of(from / BLOCK_BYTES), isBlockOfLines)
      const whole = own.find(isWhole)
      found = whole ?? own.find(isCorrected)
      if (found !== whole)
        supply.onCorrected?.(`this server, whose checksum shows one flipped bit in bytes ${from} to ${to}`)
    }
    if (found !== undefined) await writeChunk(copy, found, from)
    return found !== undefined
  }

  /** A read that fails shows nothing about the bytes, so it throws, unless the file or the place is gone for good. */
  async #read(file: string | number, [from, to]: ByteRange): Promise<Buffer> {
    try {
      if (typeof file === 'number') return await readRange(file, from, to)
      const handle = await open(file)
      return await readRange(handle.fd, from, to).finally(() => handle.close())
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EIO') this.#unreadableSince ??= performance.now()
      const isGone = code === 'EIO' ? performance.now() - this.#unreadableSince! >= UNREADABLE_MS : code === 'ENOENT'
      if (isGone) return Buffer.alloc(0)
      throw error
    }
  }
}

export type LiveRemnant = {
  /** Writes the newest lines to the copy. @returns how to check those that share a block with lost bytes, if any do */
  flush(): Resumed | undefined
  /** The copy's bytes from an offset on, up to the live file's current length. They must follow all lost bytes. */
  readFrom(offset: number): Readable
}
