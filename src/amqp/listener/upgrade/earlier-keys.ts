/** How version 0.3.0 read the keys of a policy. These lists never change. */
import { QUEUE_ARGUMENT_CHECKS, type QueueArguments } from '../queues/settings.ts'

const IGNORED =
  /^(ha-.+|max-in-memory-.+|queue-(mode|version|master-locator|leader-locator)|(target-group|initial-cluster)-size|alternate-exchange)$/
const FOR_ALL = /^(message-ttl|expires|max-length|overflow|dead-letter-(exchange|routing-key)|consumer-timeout)$/
const FOR_QUORUM = /^(delivery-limit|dead-letter-strategy)$/

/** What it gave a queue of this type. @returns null if it refused the policy, so that no queue has had it */
export function earlierArgumentsOf(definition: Record<string, unknown>, type: string): QueueArguments | null {
  const earlier: Record<string, unknown> = {}
  for (const [key, value] of Object.entries(definition)) {
    if (IGNORED.test(key)) continue
    const name = `x-${key}` as keyof QueueArguments
    if (!(FOR_ALL.test(key) || FOR_QUORUM.test(key)) || !QUEUE_ARGUMENT_CHECKS[name][1](value)) return null
    if (type === 'quorum' || FOR_ALL.test(key)) earlier[name] = value
  }
  return earlier
}
