/** Holds back broadcasts that a server does not need at once (urgency.ts). The caller brings the timer. */

/** No message is held back for longer, ms. A write waits this long if a member of its quorum stalls. */
export const MAX_DELAY_MS = 50

export type DelayedBroadcasts<To, Message> = {
  /**
   * Sends a message now or later. Messages keep their order, except for acks: each says all that the earlier ones said,
   * so only the newest is kept, and other messages do not take it along.
   */
  pass(to: To, message: Message, how: { isAck: boolean; isSoon: boolean }): void
  /** Sends all messages that are held back. */
  release(): void
}

/** @param releaseLater must call `release` after LATE_MS */
export function createDelayedBroadcasts<To, Message>(
  send: (to: To, message: Message) => void,
  releaseLater: () => void,
): DelayedBroadcasts<To, Message> {
  const held = new Map<To, { messages: Message[]; ack: Message | null }>()
  return {
    pass(to, message, { isAck, isSoon }) {
      let its = held.get(to)
      if (its === undefined) {
        if (isSoon) return send(to, message)
        if (held.size === 0) releaseLater()
        its = { messages: [], ack: null }
        held.set(to, its)
      }
      if (isAck) its.ack = isSoon ? null : message
      if (isSoon) for (const one of [...its.messages.splice(0), message]) send(to, one)
      else if (!isAck) its.messages.push(message)
    },
    release() {
      for (const [to, { messages, ack }] of held) {
        for (const message of messages) send(to, message)
        if (ack !== null) send(to, ack)
      }
      held.clear()
    },
  }
}
