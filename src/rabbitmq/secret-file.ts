/** Exported definitions have the hashes of passwords, so only their owner may read the file. */
import { closeSync, fchmodSync, fstatSync, openSync, writeFileSync } from 'node:fs'

/** It writes in place, because the path may be a mounted file or a device such as `/dev/stdout`. */
export function writeSecretFile(path: string, text: string): void {
  const file = openSync(path, 'w', 0o600)
  try {
    if (fstatSync(file).isFile()) fchmodSync(file, 0o600)
    writeFileSync(file, text)
  } finally {
    closeSync(file)
  }
}
