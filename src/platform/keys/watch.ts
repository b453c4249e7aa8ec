/** Follows the list of keys, which commands change while the cluster runs. */
import { isDeepStrictEqual } from 'node:util'
import { everySecond } from '../base/every-second.ts'
import { type ClientKey, findClientKey, listPublicKeys, versionOfKey } from './client-keys.ts'

export type KeyChange = 'added' | 'changed' | 'removed'

/**
 * A key is read again when its rights may have changed, or it is not listed. It counts as removed if that fails.
 * @returns a function that finds a key, also one that was added just now. A change gives a new object.
 */
export function watchKeys(
  directory: string,
  onChange: (key: ClientKey, change: KeyChange) => void,
): (publicKey: Buffer) => ClientKey | null {
  /** The list as it was last seen, by public key. */
  const known = new Map<string, { key: ClientKey; version: string }>()
  let tell: typeof onChange = () => {}

  /** @param version as it was before the file is read, so that no later change is missed */
  const read = (hex: string, version: string): ClientKey | null => {
    const before = known.get(hex)?.key
    const key = findClientKey(directory, Buffer.from(hex, 'hex'))
    if (key === null) known.delete(hex)
    else known.set(hex, { key, version })
    if (key === null && before !== undefined) tell(before, 'removed')
    else if (key !== null && !isDeepStrictEqual(key, before)) tell(key, before === undefined ? 'added' : 'changed')
    return key
  }
  const review = (listed: ReadonlySet<string>): void => {
    for (const hex of new Set([...listed, ...known.keys()])) {
      const version = versionOfKey(directory, hex)
      if (!listed.has(hex) || known.get(hex)?.version !== version) read(hex, version)
    }
  }

  review(listPublicKeys(directory))
  tell = onChange
  everySecond(() => {
    let listed = new Set<string>()
    try {
      listed = listPublicKeys(directory)
    } catch (error) {
      // A flood of connections can use up the file descriptors. That must not disconnect those who have a key.
      if (['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code!)) return
    }
    review(listed)
  })
  return (publicKey) => {
    const hex = publicKey.toString('hex')
    return known.get(hex)?.key ?? read(hex, versionOfKey(directory, hex))
  }
}
