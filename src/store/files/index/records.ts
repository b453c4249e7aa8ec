/**
 * The file of an index: a head, and records that are only appended. Whatever refers to a record states its checksum,
 * and the head refers to the first. So the file needs no fsync: a record that is lost, torn or left from another time
 * is noticed when it is read.
 *
 * The head has the CRC-32 of its other bytes, the format, and a record's length, CRC-32 and offset; little-endian.
 */
import { closeSync, constants, openSync, rmSync, write } from 'node:fs'
import { promisify } from 'node:util'
import { crc32 } from 'node:zlib'
import { readRange } from '../lines.ts'

export const INDEX_FORMAT = 1
const HEAD_BYTES = 24
const WRITE_BYTES = 64 * 1024
/** About how much memory the records that were read last may take. */
const CACHE_BYTES = 1 << 20

export type Reference = [at: number, length: number, crc: number]

/** The index cannot be read, and must be built again. */
export class IndexDamage extends Error {}

const writeOnce = promisify(write)

export class Records {
  readonly #path: string
  #descriptor: number | null = null
  #isClosed = false
  /** The number of reads and writes under way. The descriptor stays open for them. */
  #users = 0
  /** Where the records that count end, and where the next one begins. */
  #committed = HEAD_BYTES
  #end = HEAD_BYTES
  #unwritten: Buffer[] = []
  #unwrittenBytes = 0
  /** By offset; the one that was used last is the last. */
  readonly #cache = new Map<number, { value: unknown; bytes: number }>()
  #cachedBytes = 0

  constructor(path: string) {
    this.#path = path
  }

  /**
   * Opens an existing file. Without this, the first record makes a new one.
   * @returns the record that the head refers to
   * @throws if the file is missing or damaged, or has another format
   */
  async open(): Promise<Buffer> {
    this.#descriptor = openSync(this.#path, constants.O_RDWR | constants.O_NOFOLLOW)
    const head = await this.#using((descriptor) => readRange(descriptor, 0, HEAD_BYTES))
    if (head.length < HEAD_BYTES || head.readUInt32LE(0) !== crc32(head.subarray(4)))
      throw new IndexDamage('its head is damaged')
    if (head.readUInt32LE(4) !== INDEX_FORMAT) throw new IndexDamage(`it has format ${head.readUInt32LE(4)}`)
    const [at, length] = [head.readDoubleLE(16), head.readUInt32LE(8)]
    this.#committed = this.#end = at + length
    return this.read([at, length, head.readUInt32LE(12)])
  }

  /** @throws {IndexDamage} */
  async read([at, length, crc]: Reference): Promise<Buffer> {
    const bytes = await this.#using((descriptor) => readRange(descriptor, at, at + length)).catch((error: Error) => {
      throw new IndexDamage(error.message)
    })
    if (bytes.length < length || crc32(bytes) !== crc) throw new IndexDamage(`it is damaged at byte ${at}`)
    return bytes
  }

  /** Reads a record through the cache. @throws {IndexDamage} */
  async cached<T>(reference: Reference, parse: (bytes: Buffer) => T): Promise<T> {
    const [at, length] = reference
    // Parsed JSON takes about three times its length.
    const entry = this.#cache.get(at) ?? { value: parse(await this.read(reference)), bytes: 3 * length + 256 }
    if (!this.#cache.delete(at)) this.#cachedBytes += entry.bytes
    if (this.#cachedBytes > CACHE_BYTES)
      for (const [oldest, { bytes }] of this.#cache) {
        this.#cache.delete(oldest)
        this.#cachedBytes -= bytes
        if (this.#cachedBytes <= CACHE_BYTES) break
      }
    this.#cache.set(at, entry)
    return entry.value as T
  }

  /** Adds a record. It can be read after `flush`, and counts after `commit`. */
  async append(bytes: Buffer): Promise<Reference> {
    const reference: Reference = [this.#end, bytes.length, crc32(bytes)]
    this.#unwritten.push(bytes)
    this.#unwrittenBytes += bytes.length
    this.#end += bytes.length
    if (this.#unwrittenBytes >= WRITE_BYTES) await this.flush()
    return reference
  }

  async flush(): Promise<void> {
    const bytes = Buffer.concat(this.#unwritten.splice(0))
    this.#unwrittenBytes = 0
    await this.#write(bytes, this.#end - bytes.length)
  }

  /** Adds a record, and lets the head refer to it. */
  async commit(bytes: Buffer): Promise<void> {
    const [at, length, crc] = await this.append(bytes)
    await this.flush()
    const head = Buffer.alloc(HEAD_BYTES)
    head.writeUInt32LE(INDEX_FORMAT, 4)
    head.writeUInt32LE(length, 8)
    head.writeUInt32LE(crc, 12)
    head.writeDoubleLE(at, 16)
    head.writeUInt32LE(crc32(head.subarray(4)), 0)
    await this.#write(head, 0)
    this.#committed = this.#end
  }

  /** Forgets the records since the last commit. None of them may have been read through the cache. */
  rollBack(): void {
    this.#unwritten = []
    this.#unwrittenBytes = 0
    this.#end = this.#committed
  }

  close(): void {
    this.#isClosed = true
    if (this.#users > 0 || this.#descriptor === null) return
    closeSync(this.#descriptor)
    this.#descriptor = null
  }

  /** Closes and deletes the file. If it stays, the next one overwrites it. */
  discard(): void {
    this.close()
    try {
      rmSync(this.#path, { force: true })
    } catch {}
  }

  #write(bytes: Buffer, at: number): Promise<void> {
    return this.#using(async (descriptor) => {
      for (let done = 0; done < bytes.length; )
        done += (await writeOnce(descriptor, bytes, done, bytes.length - done, at + done)).bytesWritten
    })
  }

  async #using<T>(work: (descriptor: number) => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new Error('the index is closed')
    this.#descriptor ??= openSync(this.#path, 'w+')
    this.#users++
    try {
      return await work(this.#descriptor)
    } finally {
      this.#users--
      if (this.#isClosed) this.close()
    }
  }
}
