/** Reads a backup's files, and compares every block with its checksum. The folder may be read-only. */
import { open } from 'node:fs/promises'
import { BlockSums } from '../../core/records/sums.ts'
import { DamageError } from '../../platform/disk/damage.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { checkedFile } from '../../store/files/sums.ts'
import { type Backup, type BackupFile, damaged, FILES, pathIn, sizeOf } from './format.ts'

const PART_BYTES = 1 << 20

/** Is told when a long piece of work begins. @returns a function that takes the bytes as they are done */
export type Stage = (what: string, bytes: number) => (done: number) => void

/** @throws {StartError} if the file is damaged */
export async function* partsOf(folder: string, { name, stated }: BackupFile): AsyncGenerator<Buffer> {
  if (stated.bytes === 0) return
  const handle = await open(pathIn(folder, name)).catch(ifMissing(null))
  if (handle === null) throw damaged(folder, `${FILES}/${name} is missing`)
  try {
    const file = checkedFile(BlockSums.from(stated), `${FILES}/${name}`, handle.fd)
    for (let at = 0; at < file.length; at += PART_BYTES) yield await file.read(at, at + PART_BYTES)
  } catch (error) {
    throw error instanceof DamageError ? damaged(folder, error.message) : error
  } finally {
    await handle.close()
  }
}

/** @throws {StartError} if a file is damaged */
export async function checkBackup({ folder, files }: Backup, stage: Stage): Promise<void> {
  const advance = stage('checking', sizeOf(files))
  for (const file of files) for await (const part of partsOf(folder, file)) advance(part.length)
}
