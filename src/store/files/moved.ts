/**
 * After a compaction, a server switches to a new snapshot, and replaces or deletes log files while it goes on serving.
 * A read of such a file throws a `MovedError`. Nothing is damaged then: the lines that were kept are in other files, so
 * the reader only has to look up its files again and repeat the read.
 */

/** A switch to a new snapshot has replaced the file that was being read. */
export class MovedError extends Error {}

const MAX_ATTEMPTS = 3

/**
 * Repeats a read that a switch has interrupted. Switches are seconds apart at least, so it rarely gives up.
 * @param read must look up its files each time, all in the same tick
 */
export async function readAgainIfMoved<T>(read: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read()
    } catch (error) {
      if (!(error instanceof MovedError) || attempt === MAX_ATTEMPTS) throw error
    }
  }
}
