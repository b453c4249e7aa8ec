/**
 * Makes a backup as one tar archive, straight from a server: it needs no disk, and holds about 8 MiB of it. Every
 * block is checked before it goes out, and `backup.json` comes last (E10).
 *
 * A stream cannot take anything back, so the server keeps its files meanwhile. If an erasure or a filling disk makes it
 * replace a file during its copy, zeros complete that entry, and the files that the new inventory needs follow. Readers
 * ignore what `backup.json` does not name.
 */
import { createTarPacker, type TarPackController } from 'modern-tar'
import { BLOCK_BYTES, BlockSums, wrongBlocks } from '../../core/records/sums.ts'
import { CHUNK_BYTES } from '../../store/files/source.ts'
import { type Attempts, beginAttempts, type CopyOptions, copyFromAny, leaveMark, planBackup } from './attempts.ts'
import { type Backup, type BackupFile, FILES, HEAD_FILE, showHead, sizeOf } from './format.ts'
import type { Source } from './source.ts'

export type Destination = {
  /** What messages call it. */
  name: string
  /** The backup that the archive will replace, which the cluster must continue. */
  old: Backup | null
  write(bytes: Uint8Array): Promise<void>
  /** Makes the complete archive count. */
  commit(backup: Backup): Promise<void>
}

/** @throws {StartError | NoSource} and what the destination throws. The archive then has no end. */
export async function packBackup(
  options: CopyOptions,
  destination: Destination,
): Promise<{ backup: Backup; fetched: number }> {
  const run = beginAttempts(options, destination.name, destination.old)
  const { readable, controller } = createTarPacker()
  const sent = readable.pipeTo(new WritableStream({ write: destination.write }))
  const packed = pack(run, new Packer(run, controller))
  packed.catch(controller.error)
  // Both must have ended, because the caller then closes the destination and the sources.
  await Promise.allSettled([packed, sent])
  const { backup, source } = await packed
  await sent
  await destination.commit(backup)
  await leaveMark(run, source, backup)
  return { backup: { ...backup, isArchive: true }, fetched: run.fetched }
}

async function pack(run: Attempts, packer: Packer): Promise<{ backup: Backup; source: Source }> {
  let planned: Backup | null = null
  const copied = await copyFromAny(run, async (source, inventory) => {
    // Between two compactions the files only grow, so any server can complete the inventory that was begun.
    if (planned === null || planned.head.base?.cut !== inventory.base?.cut)
      planned = await planBackup(run, source, inventory)
    return planned !== null && (await packer.add(planned.files, source)) ? { backup: planned, source } : null
  })
  await packer.end(Buffer.from(showHead(copied.backup.head)))
  return copied
}

const isSame = (one: BackupFile | undefined, other: BackupFile): boolean =>
  one?.name === other.name && one.stated.bytes === other.stated.bytes && one.stated.sums === other.stated.sums

/** An entry that has its header, and this many of its bytes. */
type OpenEntry = { file: BackupFile; bytes: number; body: Body }
type Body = WritableStreamDefaultWriter<Uint8Array>

class Packer {
  readonly #run: Attempts
  readonly #tar: TarPackController
  /** The files whose last entry is whole, by name. */
  readonly #complete = new Map<string, BackupFile>()
  #open: OpenEntry | null = null

  constructor(run: Attempts, tar: TarPackController) {
    this.#run = run
    this.#tar = tar
  }

  /** Writes what the archive lacks of these files. @returns false if the source does not give some bytes now */
  async add(files: readonly BackupFile[], source: Source): Promise<boolean> {
    const begun = this.#open?.file
    const resumed = files.filter((file) => isSame(begun, file))
    if (resumed.length === 0) await this.#abandon()
    const lacking = files.filter((file) => !isSame(begun, file) && !isSame(this.#complete.get(file.name), file))
    const due = [...resumed, ...lacking]
    const advance = this.#run.stage('copying', sizeOf(due) - (this.#open?.bytes ?? 0))
    for (const file of due) {
      this.#complete.delete(file.name)
      this.#open ??= { file, bytes: 0, body: this.#begin(`${FILES}/${file.name}`, file.stated.bytes) }
      if (!(await this.#fill(this.#open, source, advance))) return false
      await this.#open.body.close()
      this.#complete.set(file.name, file)
      this.#open = null
    }
    return true
  }

  async end(head: Buffer): Promise<void> {
    const body = this.#begin(HEAD_FILE, head.length)
    await body.write(head)
    await body.close()
    this.#tar.finalize()
  }

  #begin(name: string, size: number): Body {
    return this.#tar.add({ name, size, mode: 0o600, mtime: new Date(this.#run.time) }).getWriter()
  }

  async #fill(entry: OpenEntry, source: Source, advance: (bytes: number) => void): Promise<boolean> {
    const { remote, stated } = entry.file
    const sums = BlockSums.from(stated).snapshot()
    while (entry.bytes < stated.bytes) {
      const from = entry.bytes
      const received = await source.give(remote, from, Math.min(from + CHUNK_BYTES, stated.bytes))
      if (received === null) return false
      // A block that has arrived in part is wrong too, so the entry always goes on at the beginning of one.
      const good = (wrongBlocks(sums, received, from)[0] ?? from + received.length) - from
      if (good < Math.min(BLOCK_BYTES, stated.bytes - from)) return false
      await entry.body.write(received.subarray(0, good))
      entry.bytes += good
      this.#run.fetched += good
      this.#run.stalledAt = null
      advance(good)
    }
    return true
  }

  async #abandon(): Promise<void> {
    if (this.#open === null) return
    const { bytes } = this.#open.file.stated
    const zeros = Buffer.alloc(CHUNK_BYTES)
    for (let at = this.#open.bytes; at < bytes; at += zeros.length)
      await this.#open.body.write(zeros.subarray(0, bytes - at))
    await this.#open.body.close()
    this.#open = null
    // A slow reader of the zeros is no stall of the cluster.
    this.#run.stalledAt = null
  }
}
