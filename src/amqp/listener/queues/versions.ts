/**
 * The *compatibility mode* of a quorum queue names the versions of RabbitMQ whose behaviour it follows. It is stored as
 * `rules` in the queue's settings. A queue gets its mode when it is created, and the mode never changes, because a new
 * delivery limit would delete messages (D28).
 *
 * These details differ from RabbitMQ:
 * - In the modes of RabbitMQ 4, a listener's death never counts for the limit, but up to 4.2 it raises
 *   `x-delivery-count`. With `x-max-priority`, no requeued message goes to the back. With `x-dead-letter-routing-key`,
 *   a dead letter loses its header `CC`.
 * - In mode 3, `reject-publish-dlx` is honoured, which RabbitMQ takes for `drop-head`.
 * - RabbitMQ counts an unacked `basic.get` as a consumer of a quorum queue. Its version 3.10 requeues at the back
 *   without a delivery limit, and in the order of return with one, and gives a first `basic.get` an `x-delivery-count`.
 */
import { NEWEST_MINORS } from '../../../protocol/rabbitmq-version.ts'
import { isQuorum, limitOfTakes, NO_LIMIT, type QueueSettings } from './settings.ts'

/** Each is named after the first version that has it. */
export type CompatibilityMode = '3' | NonNullable<QueueSettings['rules']>

const DEFAULT_DELIVERY_LIMIT = 20
const DESCRIPTIONS = { 3: 'RabbitMQ 3', '4.0': 'RabbitMQ 4.0 to 4.2', '4.3': 'RabbitMQ 4.3 and 4.4' }

/** It applies unless the settings name a version, or the cluster has stored another. */
export const DEFAULT_VERSION = '4'

/** Gives all three numbers. As in the tag of an image, a major version alone means its newest minor one. */
export function fullVersionOf(version = DEFAULT_VERSION): string {
  const [major, minor = NEWEST_MINORS[major!] ?? 0, patch = '0'] = version.split('.')
  return `${major}.${minor}.${patch}`
}

export function modeOfVersion(version: string | undefined): CompatibilityMode {
  const [major = 0, minor = 0] = fullVersionOf(version).split('.').map(Number)
  if (major < 4) return '3'
  return major === 4 && minor < 3 ? '4.0' : '4.3'
}

export const describeMode = (mode: CompatibilityMode): string => DESCRIPTIONS[mode]

export const modeOf = ({ rules }: QueueSettings): CompatibilityMode => rules ?? '3'

/** What a declaration means in a mode. Without a default delivery limit, there is none to turn off. */
export function withMode(declared: QueueSettings, mode: CompatibilityMode): QueueSettings {
  if (isQuorum(declared) && mode !== '3') return { ...declared, rules: mode }
  const { 'x-delivery-limit': limit, ...others } = declared.arguments
  return limit === NO_LIMIT ? { ...declared, arguments: others } : declared
}

/** Of an argument and a policy, the lower limit applies. */
export const lowerLimit = (a: number, b: number): number => (a < 0 || b < 0 ? Math.max(a, b) : Math.min(a, b))

export const hasDefaultLimit = (settings: QueueSettings): boolean =>
  settings.rules !== undefined && !('x-delivery-limit' in settings.arguments)

/** @returns infinity if the queue has none */
export const deliveryLimitOf = (settings: QueueSettings): number =>
  hasDefaultLimit(settings) ? DEFAULT_DELIVERY_LIMIT : limitOfTakes(settings)
