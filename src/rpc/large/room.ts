/** Limits the bytes of large values that a gateway holds. Small requests never wait here. */
import { CallError } from '../../client/error.ts'
import { endedBy, onAbort } from '../../platform/base/waiting.ts'

export const NO_ROOM = new CallError(
  'unavailable',
  'too many large values are in progress, try again',
  true,
  'overloaded',
)

/** The room that a value takes on its way out: its bytes, and its JSON. */
export const roomFor = (bytes: number): number => 2 * bytes

type Waiter = { bytes: number; admit(): void }

/** Waiters get their room in order, so that smaller values cannot keep a larger one out. */
export class Room {
  #free: number
  readonly #waiting = new Set<Waiter>()

  /** @param bytes at least as many as any one `hold` asks for */
  constructor(bytes: number) {
    this.#free = bytes
  }

  /**
   * Waits for room, which then stays taken until the signal is aborted.
   * @throws `NO_ROOM` if the time passes or the signal is aborted before that
   */
  hold(bytes: number, until: AbortSignal, waitMs?: number): Promise<void> {
    if (until.aborted) return Promise.reject(NO_ROOM)
    return new Promise((resolve, reject) => {
      const ended = endedBy(until)
      const timer = waitMs === undefined ? undefined : setTimeout(() => ended.abort(), waitMs)
      const admit = (): void => {
        clearTimeout(timer)
        resolve()
      }
      const waiter: Waiter = { bytes, admit }
      onAbort(ended.signal, () => {
        clearTimeout(timer)
        if (this.#waiting.delete(waiter)) reject(NO_ROOM)
        else this.#free += bytes
        this.#admit()
      })
      this.#waiting.add(waiter)
      this.#admit()
    })
  }

  #admit(): void {
    for (const waiter of this.#waiting) {
      if (waiter.bytes > this.#free) return
      this.#waiting.delete(waiter)
      this.#free -= waiter.bytes
      waiter.admit()
    }
  }
}
