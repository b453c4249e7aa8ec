/** Receives from a socket until it is closed. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Readable, Socket } from 'zeromq'

export type ReadOptions = {
  /**
   * Called before each message. It returns null to go on, or a promise to wait for. While the loop waits, ZeroMQ's
   * queues fill up, first here and then at the peers, which slows the senders down.
   */
  pause?: () => Promise<void> | null
}

/** The number of messages handled before timers and other sockets get their turn. */
const MESSAGES_PER_TURN = 256

/**
 * Passes each message to `onMessage`, without a pause while there are more. `onMessage` can collect messages and handle
 * them together in a `setImmediate`, which runs when the socket is empty or after MESSAGES_PER_TURN.
 * @returns a promise that resolves when the socket is closed, and rejects with any error from `onMessage`
 */
export async function readLoop(
  socket: Socket & Readable<Buffer[]>,
  onMessage: (frames: Buffer[]) => void,
  options: ReadOptions = {},
): Promise<void> {
  const { pause } = options
  let inTurn = 0
  while (!socket.closed) {
    const paused = pause === undefined ? null : pause()
    if (paused !== null) {
      await paused
      continue
    }
    let frames: Buffer[]
    try {
      frames = await socket.receive()
    } catch (error) {
      if (socket.closed) return
      throw error
    }
    onMessage(frames)
    if (++inTurn === MESSAGES_PER_TURN) {
      inTurn = 0
      await nextTurn()
    }
  }
}
