/** What the proxies have subscribed to. ZeroMQ matches subscriptions by prefix, and so does this. */
import { isSignal } from '../../protocol/route.ts'
import { namesReplicas, REPLICA_PREFIX, ROLL_CALL_PREFIX } from '../../protocol/topics.ts'

/** The maximum size of a subscription's frame, bytes: 1 or 0, and a topic. */
const LONGEST_SUBSCRIPTION = 512
/** The maximum number of prefixes that are kept. After a further one, every topic counts as wanted. */
export const MAX_SUBSCRIPTIONS = 200_000
const MAX_REMEMBERED = 10_000

export type Subscriptions = {
  /** Takes a frame from the XPUB socket. */
  take(frame: Buffer): void
  /**
   * Whether anybody has subscribed to a topic, or to a prefix of it. For the servers' messages to each other, the
   * prefix must name them.
   */
  wanted(topic: string): boolean
}

/**
 * @param onRollCall called when a proxy asks whether its earlier subscriptions are known
 * @param onSignal receives the signals of the second route between servers (protocol/route.ts)
 */
export function createSubscriptions(
  onRollCall: (topic: string) => void,
  onSignal?: (topic: string) => void,
): Subscriptions {
  const prefixes = new Set<string>()
  const lengths = new Map<number, number>()
  const remembered = new Map<string, boolean>()
  let hasOverflowed = false
  const count = (length: number, by: number): void => {
    const now = (lengths.get(length) ?? 0) + by
    if (now === 0) lengths.delete(length)
    else lengths.set(length, now)
  }
  const add = (prefix: string): void => {
    if (prefixes.has(prefix)) return
    if (prefixes.size >= MAX_SUBSCRIPTIONS && !namesReplicas(prefix)) hasOverflowed = true
    else {
      prefixes.add(prefix)
      count(prefix.length, 1)
    }
  }
  const find = (topic: string): boolean => {
    const shortest = topic.startsWith(REPLICA_PREFIX) ? REPLICA_PREFIX.length : 0
    if (hasOverflowed && shortest === 0) return true
    const bytes = Buffer.from(topic).toString('latin1')
    for (const length of lengths.keys())
      if (length >= shortest && length <= bytes.length && prefixes.has(bytes.slice(0, length))) return true
    return false
  }
  return {
    take(frame) {
      if (frame.length === 0 || frame.length > LONGEST_SUBSCRIPTION || frame[0]! > 1) return
      const prefix = frame.toString('latin1', 1)
      const subscribe = frame[0] === 1
      if (prefix.startsWith(ROLL_CALL_PREFIX)) {
        if (subscribe) onRollCall(prefix)
        return
      }
      if (isSignal(prefix)) {
        if (subscribe) onSignal?.(frame.toString('utf8', 1))
        return
      }
      if (subscribe) add(prefix)
      else if (prefixes.delete(prefix)) count(prefix.length, -1)
      remembered.clear()
    },
    wanted(topic) {
      const before = remembered.get(topic)
      if (before !== undefined) return before
      const found = find(topic)
      if (remembered.size >= MAX_REMEMBERED) remembered.clear()
      remembered.set(topic, found)
      return found
    },
  }
}
