/** Damage: a file does not contain what was written to it. */

/** The message names the file and, as exactly as possible, the place. */
export class DamageError extends Error {}

/**
 * What a failed read means. If the disk cannot read the place (EIO), that counts as damage.
 * @param what the file and the place in it, for the message
 * @returns a `DamageError` for EIO; any other error with `what` as its path, which an error from an open file lacks
 */
export const readErrorOf = (what: string, error: NodeJS.ErrnoException): Error =>
  error.code === 'EIO'
    ? new DamageError(`${what}: the disk cannot read it (EIO)`)
    : Object.assign(error, { path: what })

/** Runs a read. @throws as `readErrorOf` says */
export async function reading<T>(what: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw readErrorOf(what, error as Error)
  }
}
