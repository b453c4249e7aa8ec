/**
 * A thread loads its modules from the disk, which has another version during an upgrade in place. All servers of a host
 * would then agree on whatever that mixture builds. So a server and its thread compare digests of their code.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The folders from which `worker.ts` loads modules. */
export const FOLDERS = ['core', 'platform', 'protocol', 'services', 'store', 'upgrade', join('server', 'storage')]

export const OTHER_CODE = 'the code on disk is not the one with which this server started; restart the server'

/** A digest of the code that is on disk now. */
export function digestCode(): string {
  const hash = createHash('sha1')
  const add = (folder: string): void => {
    for (const entry of readdirSync(folder, { withFileTypes: true }))
      if (entry.isDirectory()) add(join(folder, entry.name))
      else if (entry.name.endsWith('.js')) hash.update(readFileSync(join(folder, entry.name)))
  }
  for (const folder of FOLDERS) add(join(import.meta.dirname, '..', '..', folder))
  return hash.digest('hex')
}
