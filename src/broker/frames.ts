/** The frames around a body: `[identity, …, '', body]` with clients, `[identity, …, stamp, '', body]` with workers. */
import { isStamp } from '../protocol/stamp.ts'

/** Limits in frames and bytes. No real chain of brokers and devices needs as much. */
const MAX_ROUTE = 16
const MAX_ROUTE_BYTES = 16 * 1024

export type ClientMessage = { route: Buffer[]; body: Buffer }
export type WorkerMessage = { stamp: Buffer; body: Buffer }

export const bytesIn = (frames: readonly Buffer[]): number => frames.reduce((sum, frame) => sum + frame.length, 0)

/**
 * Reads a client's message, whose first frame is the client's identity.
 * @returns null if the message does not have this form
 */
export function readClient(frames: Buffer[]): ClientMessage | null {
  const delimiter = delimiterOf(frames, 1)
  if (delimiter === -1 || delimiter > MAX_ROUTE) return null
  const route = frames.slice(0, delimiter)
  // The route travels to a worker and back together with the body, which may itself have the maximum size.
  if (bytesIn(route) > MAX_ROUTE_BYTES) return null
  return { route, body: frames[delimiter + 1]! }
}

/** The size of the frame in which the client library numbers its batches. */
const BATCH_NUMBER_BYTES = 6

/** Whether a message comes from the client library, which repeats a request after `unavailable`. */
export const isFromLibrary = (route: readonly Buffer[]): boolean =>
  route.length === 2 && route[1]!.length === BATCH_NUMBER_BYTES

/** Why `readClient` has returned null. */
export const whyNotClient = (frames: Buffer[]): string =>
  delimiterOf(frames, 1) === -1
    ? 'an empty frame and a body were expected'
    : `at most ${MAX_ROUTE - 1} frames with ${MAX_ROUTE_BYTES} bytes may precede the empty one`

/** Reads a worker's message. @returns null if the message does not have this form */
export function readWorker(frames: Buffer[]): WorkerMessage | null {
  const delimiter = delimiterOf(frames, 2)
  if (delimiter === -1) return null
  const stamp = frames[delimiter - 1]!
  return isStamp(stamp) ? { stamp, body: frames[delimiter + 1]! } : null
}

/**
 * The index of the empty delimiter: the only empty frame before the body, which is the last frame. -1 if there is none.
 */
function delimiterOf(frames: Buffer[], from: number): number {
  const at = frames.length - 2
  if (at < from || frames[at]!.length !== 0) return -1
  // A worker's REP socket takes the first empty frame for the delimiter, so there must be no earlier one.
  for (let i = 0; i < at; i++) if (frames[i]!.length === 0) return -1
  return at
}
