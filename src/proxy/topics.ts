/**
 * The topics that have subscribers, and what the publishers are asked for. While the topics are few, the publishers are
 * asked for each, so that they send only what somebody wants. When there are many, they are asked for everything, and
 * the subscribers' socket selects. So a publisher that connects has little to learn, and no topic is ever left out.
 *
 * A topic is the bytes of a subscription, as Latin-1.
 */
import { namesReplicas } from '../protocol/topics.ts'

/** With more topics than this, the publishers are asked for everything, until only half as many are left. */
export const MANY_TOPICS = 1000
/** The maximum number of topics that are remembered. Beyond it, the publishers are asked for everything for good. */
export const MAX_TOPICS = 100_000
const EVERYTHING = ''

export type Topics = {
  /** The number of remembered topics. */
  readonly count: number
  /** Whether a subscription names the servers' messages to each other. */
  readonly hasReplicas: boolean
  add(topic: string): void
  remove(topic: string): void
}

/**
 * @param tell subscribes at the publishers, or cancels a subscription there
 * @param onOverflow called for each topic that is not remembered
 */
export function createTopics(tell: (topic: string, subscribe: boolean) => void, onOverflow: () => void): Topics {
  const wanted = new Set<string>()
  const asked = new Set<string>()
  let replicas = 0
  let isWide = false
  let hasOverflowed = false
  const ask = (topic: string): void => {
    if (asked.has(topic)) return
    asked.add(topic)
    if (namesReplicas(topic)) replicas++
    tell(topic, true)
  }
  const cancel = (topic: string): void => {
    if (!asked.delete(topic)) return
    if (namesReplicas(topic)) replicas--
    tell(topic, false)
  }
  return {
    get count() {
      return wanted.size
    },
    get hasReplicas() {
      return replicas > 0
    },
    add(topic) {
      if (wanted.size < MAX_TOPICS) wanted.add(topic)
      else if (!wanted.has(topic)) {
        hasOverflowed = true
        onOverflow()
      }
      isWide ||= wanted.size > MANY_TOPICS
      if (isWide) ask(EVERYTHING)
      // A subscription to everything does not include the servers' messages to each other.
      if (!isWide || namesReplicas(topic)) ask(topic)
    },
    remove(topic) {
      wanted.delete(topic)
      if (!isWide || topic !== EVERYTHING) cancel(topic)
      if (!isWide || hasOverflowed || wanted.size > MANY_TOPICS / 2) return
      isWide = false
      for (const one of wanted) ask(one)
      if (!wanted.has(EVERYTHING)) cancel(EVERYTHING)
    },
  }
}
