/** Damage: a file does not contain what was written to it. */

/** The message names the file and, as exactly as possible, the place. */
export class DamageError extends Error {}

/**
 * Runs a read. If the disk cannot read the place (EIO), that counts as damage.
 * @param what the file and the place in it, for the message
 * @throws {DamageError} for EIO; any other error with `what` as its path
 */
export async function reading<T>(what: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    // An error from an open file does not name the file.
    if ((error as NodeJS.ErrnoException).code !== 'EIO') throw Object.assign(error as Error, { path: what })
    throw new DamageError(`${what}: the disk cannot read it (EIO)`)
  }
}
