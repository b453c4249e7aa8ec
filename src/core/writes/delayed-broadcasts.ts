/**
 * Delays broadcasts to servers that do not need them at once, and sends them together, so that those servers wake up
 * less often. The caller says which messages are urgent (`isSoon`), and provides the timer. An *ack* is a server's
 * status message, which replaces all its earlier ones.
 */

/** No message is delayed for longer, ms. A write waits this long if a member of its quorum stalls. */
export const MAX_DELAY_MS = 50

export type DelayedBroadcasts<To, Message> = {
  /**
   * Sends a message now or later. Messages keep their order, except for acks: each says all that the earlier ones said,
   * so only the newest is kept, and other messages do not take it along.
   */
  pass(to: To, message: Message, how: { isAck: boolean; isSoon: boolean }): void
  /** Sends all delayed messages. */
  release(): void
}

/** @param releaseLater must call `release` after MAX_DELAY_MS */
export function createDelayedBroadcasts<To, Message>(
  send: (to: To, message: Message) => void,
  releaseLater: () => void,
): DelayedBroadcasts<To, Message> {
  const delayed = new Map<To, { messages: Message[]; ack: Message | null }>()
  return {
    pass(to, message, { isAck, isSoon }) {
      let queue = delayed.get(to)
      if (queue === undefined) {
        if (isSoon) return send(to, message)
        if (delayed.size === 0) releaseLater()
        queue = { messages: [], ack: null }
        delayed.set(to, queue)
      }
      if (isAck) queue.ack = isSoon ? null : message
      if (isSoon) for (const due of [...queue.messages.splice(0), message]) send(to, due)
      else if (!isAck) queue.messages.push(message)
    },
    release() {
      for (const [to, { messages, ack }] of delayed) {
        for (const message of messages) send(to, message)
        if (ack !== null) send(to, ack)
      }
      delayed.clear()
    },
  }
}
