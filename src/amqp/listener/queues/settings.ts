/** What a `queue.declare` says about its queue. The settings have only the arguments that Compasso acts on. */
import { between, checkArguments, NAME, oneOf, type Rule } from '../arguments.ts'
import { LONGEST_TTL_MS } from '../message.ts'
import type { Arguments, Methods } from '../wire/methods.ts'
import { refuse } from '../wire/refusal.ts'

export type QueueArguments = {
  'x-message-ttl'?: number
  'x-expires'?: number
  'x-dead-letter-exchange'?: string
  'x-dead-letter-routing-key'?: string
  'x-dead-letter-strategy'?: string
  'x-max-length'?: number
  'x-overflow'?: string
  'x-delivery-limit'?: number
  'x-single-active-consumer'?: boolean
  'x-max-priority'?: number
  'x-queue-type'?: string
  'x-consumer-timeout'?: number
}

export type QueueSettings = {
  durable: boolean
  exclusive: boolean
  auto_delete: boolean
  arguments: QueueArguments
  /** The compatibility mode (versions.ts), under its stored name. Only a quorum queue of RabbitMQ 4 has it. */
  rules?: '4.0' | '4.3'
  /** Only shown (ignored-arguments.ts). */
  ignored?: Arguments
}

/** With a queue's policy. A dead letter that has no route by `arguments` follows those of `fallback` (D32). */
export type RunningSettings = QueueSettings & { fallback?: QueueArguments }

/** This `x-delivery-limit` turns the default one off. */
export const NO_LIMIT = -1

export const CONSUMER_ARGUMENT_CHECKS = { 'x-consumer-timeout': between(1, Number.MAX_SAFE_INTEGER) }

export const QUEUE_ARGUMENT_CHECKS: Record<keyof QueueArguments, Rule> = {
  'x-message-ttl': between(0, LONGEST_TTL_MS),
  'x-expires': between(1, LONGEST_TTL_MS),
  'x-dead-letter-exchange': NAME,
  'x-dead-letter-routing-key': NAME,
  'x-dead-letter-strategy': oneOf('at-most-once', 'at-least-once'),
  'x-max-length': between(0, Number.MAX_SAFE_INTEGER),
  'x-overflow': oneOf('drop-head', 'reject-publish', 'reject-publish-dlx'),
  'x-delivery-limit': between(NO_LIMIT, Number.MAX_SAFE_INTEGER),
  'x-single-active-consumer': oneOf(true, false),
  'x-max-priority': between(0, 255),
  'x-queue-type': oneOf('classic', 'quorum'),
  ...CONSUMER_ARGUMENT_CHECKS,
}
/** As in RabbitMQ, two declarations may differ in the time limit for acks. */
const NAMES = Object.keys(QUEUE_ARGUMENT_CHECKS).filter(
  (name) => name !== 'x-consumer-timeout',
) as (keyof QueueArguments)[]

type Declaration = Pick<Methods['QueueDeclare'], 'durable' | 'exclusive' | 'autoDelete' | 'arguments'>

/** @param prefersQuorum whether that is the virtual host's default type  @throws {Refusal} */
export function readSettings(
  { durable, exclusive, autoDelete, arguments: given }: Declaration,
  prefersQuorum = false,
): QueueSettings {
  const known = checkArguments('queue', given, QUEUE_ARGUMENT_CHECKS)
  if (prefersQuorum && durable && !exclusive && !autoDelete) known['x-queue-type'] ??= 'quorum'
  if (known['x-queue-type'] !== 'quorum' && known['x-delivery-limit'] === NO_LIMIT) delete known['x-delivery-limit']
  if ('x-dead-letter-routing-key' in known && !('x-dead-letter-exchange' in known))
    refuse('PRECONDITION_FAILED', 'x-dead-letter-routing-key: needs x-dead-letter-exchange')
  if (known['x-queue-type'] === 'quorum' && (!durable || exclusive || autoDelete))
    refuse('PRECONDITION_FAILED', 'x-queue-type: a quorum queue must be durable, and neither exclusive nor auto-delete')
  return { durable: durable && !exclusive, exclusive, auto_delete: autoDelete, arguments: known }
}

export const isReplicated = ({ durable, exclusive, auto_delete }: QueueSettings): boolean =>
  !exclusive && (durable || !auto_delete)

/** The settings that two declarations of a queue must agree on, by their names. */
export function comparable({ durable, auto_delete, arguments: given }: QueueSettings): Arguments {
  const all: QueueArguments = { 'x-queue-type': 'classic', ...given }
  return { durable, auto_delete, ...Object.fromEntries(NAMES.map((name) => [name, all[name]])) }
}

export const hasTtlOrLength = ({ arguments: given }: QueueSettings): boolean =>
  (given['x-message-ttl'] ?? given['x-max-length']) !== undefined

/** These arguments depend on which messages are ready, or on how often a message was taken. */
export function forbidsPrefetch(settings: QueueSettings): boolean {
  const limitsTakes = limitOfTakes(settings) < Number.POSITIVE_INFINITY && settings.rules === undefined
  return hasTtlOrLength(settings) || 'x-max-priority' in settings.arguments || limitsTakes
}

/** Where takes stand in for deliveries, only a limit that somebody has asked for applies. */
export function limitOfTakes({ arguments: given }: QueueSettings): number {
  const limit = given['x-delivery-limit'] ?? NO_LIMIT
  return limit === NO_LIMIT ? Number.POSITIVE_INFINITY : limit
}

/** Whether the queue refuses messages beyond its `x-max-length`, instead of dropping its oldest. */
export const rejectsOverflow = ({ arguments: given }: QueueSettings): boolean =>
  (given['x-overflow'] ?? 'drop-head') !== 'drop-head'

/** Whether the listener deletes the queue when nobody uses it. */
export const goesIfUnused = ({ auto_delete, arguments: given }: QueueSettings): boolean =>
  auto_delete || 'x-expires' in given

export const isAtLeastOnce = ({ arguments: given }: QueueSettings): boolean =>
  given['x-dead-letter-strategy'] === 'at-least-once'

export const isQuorum = ({ arguments: given }: QueueSettings): boolean => given['x-queue-type'] === 'quorum'
