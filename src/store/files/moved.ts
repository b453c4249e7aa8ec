/** A switch to a new snapshot has replaced a file while somebody was reading it. Nothing is damaged; read again. */
export class MovedError extends Error {}

const ATTEMPTS = 3

/**
 * Repeats a read that a switch has interrupted. Switches are seconds apart at least, so it rarely gives up.
 * @param read must look up its files each time, all in the same tick
 */
export async function readAgainIfMoved<T>(read: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read()
    } catch (error) {
      if (!(error instanceof MovedError) || attempt === ATTEMPTS) throw error
    }
  }
}
