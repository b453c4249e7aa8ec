/**
 * The pace of the clients that write throughout a test. At full speed they take a whole core, also while the test only
 * waits for a timeout or a restart. So they run at full speed while the test waits for their answers and for a moment
 * afterwards, when tests cause their faults. Otherwise each sends one request per beat.
 */
import { setTimeout as sleep } from 'node:timers/promises'

const BEAT_MS = 250
const AFTERWARDS_MS = 200

let waiting = 0
let waitedAt = Number.NEGATIVE_INFINITY

/** Lets all clients of this process run at full speed until `work` has ended, and for a moment afterwards. */
export async function atFullSpeed<T>(work: Promise<T>): Promise<T> {
  waiting++
  try {
    return await work
  } finally {
    waiting--
    waitedAt = performance.now()
  }
}

/** Waits for the turn of a client's next request. All clients have the same beat, so their requests still overlap. */
export async function nextTurn(): Promise<void> {
  const now = performance.now()
  if (waiting === 0 && now - waitedAt > AFTERWARDS_MS) await sleep(BEAT_MS - (now % BEAT_MS))
}
