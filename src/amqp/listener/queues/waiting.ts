/**
 * A *waiting queue* is a hidden replicated queue for the letters of one source that one target cannot take yet. It gets
 * that target's copy in the request that gives the other targets theirs, so no takeover doubles or loses one. Its
 * backlog is in the servers' files, so it takes little memory, and its source goes on.
 */
import type { Data } from '../../../protocol/envelope.ts'
import type { Message } from '../message.ts'
import { copiesOf, cycleCheckOf, type DeadLetter } from './dead-letters.ts'
import { roleOf } from './delays.ts'
import { FORWARDING_CONSUMER, type Role } from './role.ts'

/** No listener applies a policy to a name that begins so, not even an older one that takes it for a plain queue. */
const PREFIX = 'amq.rabbitmq.waiting\r'
/** Stands for the target of the letters that only a change of queues, bindings or keys can help. */
export const UNROUTED = ''

export const waitingNameOf = (source: string, target: string): string => `${PREFIX}${source}\r${target}`

/** @returns undefined unless this is the name of a waiting queue */
export function waitingRoleOf(name: string): Role | undefined {
  if (!name.startsWith(PREFIX)) return undefined
  const end = name.lastIndexOf('\r')
  const source = name.slice(PREFIX.length, end)
  const target = name.slice(end + 1)
  const ofSource = roleOf(source)
  return {
    ...ofSource,
    waits: { source, target },
    forwardsAll: true,
    ordersByDue: false,
    consumer: FORWARDING_CONSUMER,
    logFields: () => ofSource.logFields(source),
    completeJob: ({ meta, payload }, { waiting }) => ({ meta: { ...(meta as Data), waiting }, payload }),
    letterOf: storedLetterOf,
  }
}

/** The message is a finished letter, and gets no further headers. */
function storedLetterOf(message: Message): DeadLetter {
  const { routingKey, hiddenKeys = [], waiting } = message
  const letter = { message: { ...message }, keys: [routingKey, ...copiesOf(message), ...hiddenKeys] }
  return waiting?.exchanges === undefined
    ? { ...letter, mayEnter: cycleCheckOf(message) }
    : { ...letter, exchanges: waiting.exchanges, mayEnter: () => true }
}
