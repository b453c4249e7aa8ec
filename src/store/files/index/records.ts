/**
 * The storage under a log file's index: a file with a header, followed by records that are only appended. Every
 * reference to a record includes the record's checksum, and the header refers to the root record, from which all others
 * are reached. So the file needs no fsync: a record that is lost, torn or outdated is noticed when it is read, and the
 * index is then rebuilt. Records that were read lately are cached.
 */
import { closeSync, constants, openSync, renameSync, rmSync, write } from 'node:fs'
import { promisify } from 'node:util'
import { crc32 } from 'node:zlib'
import { readRange } from '../lines.ts'

export const INDEX_FORMAT = 2
/** The header is little-endian. It begins with the CRC-32 of its other bytes, and then has these fields. */
const HEADER_BYTES = 24
const FORMAT_OFFSET = 4
const ROOT_LENGTH_OFFSET = 8
const ROOT_CRC_OFFSET = 12
const ROOT_START_OFFSET = 16
const FLUSH_BYTES = 64 * 1024
/** About how much memory the records that were read last may take. */
const CACHE_BYTES = 1 << 20

export type Reference = [offset: number, length: number, crc: number]

/** The index cannot be read, and must be built again. */
export class IndexDamage extends Error {}
/** Another release has written the index. It is built again, which is worth no warning. */
export class OtherFormat extends Error {}

const writeOnce = promisify(write)

export class Records {
  #path: string
  #descriptor: number | null = null
  #isClosed = false
  /** The number of reads and writes under way. The descriptor stays open for them. */
  #activeOperations = 0
  /** Where the committed records end. */
  #committedEnd = HEADER_BYTES
  /** Where the next record begins. */
  #end = HEADER_BYTES
  #unwritten: Buffer[] = []
  #unwrittenBytes = 0
  /** By offset, least recently used first. */
  readonly #cache = new Map<number, { value: unknown; bytes: number }>()
  #cachedBytes = 0

  constructor(path: string) {
    this.#path = path
  }

  /**
   * Opens an existing file. Without this, the first record makes a new one.
   * @returns the root record
   * @throws if the file is missing or damaged, or has another format
   */
  async open(): Promise<Buffer> {
    this.#descriptor = openSync(this.#path, constants.O_RDWR | constants.O_NOFOLLOW)
    const header = await this.#withDescriptor((descriptor) => readRange(descriptor, 0, HEADER_BYTES))
    if (header.length < HEADER_BYTES || header.readUInt32LE(0) !== crc32(header.subarray(FORMAT_OFFSET)))
      throw new IndexDamage('its head is damaged')
    const format = header.readUInt32LE(FORMAT_OFFSET)
    if (format !== INDEX_FORMAT) throw new OtherFormat(`it has format ${format}`)
    const offset = header.readDoubleLE(ROOT_START_OFFSET)
    const length = header.readUInt32LE(ROOT_LENGTH_OFFSET)
    this.#committedEnd = this.#end = offset + length
    return this.read([offset, length, header.readUInt32LE(ROOT_CRC_OFFSET)])
  }

  /** @throws {IndexDamage} */
  async read([offset, length, crc]: Reference): Promise<Buffer> {
    const bytes = await this.#withDescriptor((descriptor) => readRange(descriptor, offset, offset + length)).catch(
      (error: Error) => {
        throw new IndexDamage(error.message)
      },
    )
    if (bytes.length < length || crc32(bytes) !== crc) throw new IndexDamage(`it is damaged at byte ${offset}`)
    return bytes
  }

  /**
   * Reads a record through the cache.
   * @param growth how many times its length the parsed record takes in memory
   * @throws {IndexDamage}
   */
  async cached<T>(reference: Reference, parse: (bytes: Buffer) => T, growth = 1): Promise<T> {
    const [offset, length] = reference
    const entry = this.#cache.get(offset) ?? { value: parse(await this.read(reference)), bytes: growth * length + 256 }
    if (!this.#cache.delete(offset)) this.#cachedBytes += entry.bytes
    if (this.#cachedBytes > CACHE_BYTES)
      for (const [oldest, { bytes }] of this.#cache) {
        this.#cache.delete(oldest)
        this.#cachedBytes -= bytes
        if (this.#cachedBytes <= CACHE_BYTES) break
      }
    this.#cache.set(offset, entry)
    return entry.value as T
  }

  /** What `cached` has made of a record, if that is still in memory. */
  peek<T>(reference: Reference): T | undefined {
    return this.#cache.get(reference[0])?.value as T | undefined
  }

  /** Adds a record. It can be read after `flush`, and counts after `commit`. */
  async append(bytes: Buffer): Promise<Reference> {
    const reference: Reference = [this.#end, bytes.length, crc32(bytes)]
    this.#unwritten.push(bytes)
    this.#unwrittenBytes += bytes.length
    this.#end += bytes.length
    if (this.#unwrittenBytes >= FLUSH_BYTES) await this.flush()
    return reference
  }

  async flush(): Promise<void> {
    const bytes = Buffer.concat(this.#unwritten.splice(0))
    this.#unwrittenBytes = 0
    await this.#write(bytes, this.#end - bytes.length)
  }

  /** Adds a record, and makes it the root record. */
  async commit(bytes: Buffer): Promise<void> {
    const [offset, length, crc] = await this.append(bytes)
    await this.flush()
    const header = Buffer.alloc(HEADER_BYTES)
    header.writeUInt32LE(INDEX_FORMAT, FORMAT_OFFSET)
    header.writeUInt32LE(length, ROOT_LENGTH_OFFSET)
    header.writeUInt32LE(crc, ROOT_CRC_OFFSET)
    header.writeDoubleLE(offset, ROOT_START_OFFSET)
    header.writeUInt32LE(crc32(header.subarray(FORMAT_OFFSET)), 0)
    await this.#write(header, 0)
    this.#committedEnd = this.#end
  }

  /** Forgets the records since the last commit. None of them may have been read through the cache. */
  rollBack(): void {
    this.#unwritten = []
    this.#unwrittenBytes = 0
    this.#end = this.#committedEnd
  }

  close(): void {
    this.#isClosed = true
    if (this.#activeOperations > 0 || this.#descriptor === null) return
    closeSync(this.#descriptor)
    this.#descriptor = null
  }

  /** Gives the file another name, also if it is not made yet. */
  moveTo(path: string): void {
    if (this.#descriptor === null) rmSync(this.#path, { force: true })
    else renameSync(this.#path, path)
    this.#path = path
  }

  /** Closes and deletes the file. If it cannot be deleted, the next index overwrites it. */
  discard(): void {
    this.close()
    try {
      rmSync(this.#path, { force: true })
    } catch {}
  }

  #write(bytes: Buffer, offset: number): Promise<void> {
    return this.#withDescriptor(async (descriptor) => {
      for (let writtenBytes = 0; writtenBytes < bytes.length;)
        writtenBytes += (
          await writeOnce(descriptor, bytes, writtenBytes, bytes.length - writtenBytes, offset + writtenBytes)
        ).bytesWritten
    })
  }

  async #withDescriptor<T>(work: (descriptor: number) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new Error('the index is closed')
    this.#descriptor ??= openSync(this.#path, 'w+')
    this.#activeOperations++
    try {
      return await work(this.#descriptor)
    } finally {
      this.#activeOperations--
      if (this.#isClosed) this.close()
    }
  }
}
