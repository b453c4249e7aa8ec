/**
 * Defines the name and the behaviour (the `Role`) of a *waiting queue*. That is a hidden replicated queue for the dead
 * letters or delayed messages of one *source* queue that one *target* queue cannot take yet. It gets that target's copy
 * in the request that gives the other targets theirs, so a change of the active listener doubles or loses none. Its
 * messages are in the servers' files, so they take little memory, and the source goes on. A waiting queue has no
 * clients, and forwards each message as soon as it can.
 */

import type { Message } from '../../message.ts'
import { ccKeysOf, cycleCheckOf, type ForwardedMessage } from '../death-headers.ts'
import { roleOf } from '../delays.ts'
import { plainMetaOf } from '../jobs.ts'
import { FORWARDING_CONSUMER, type Role } from '../role.ts'

/** No client can give a queue a name with this character. */
const SEPARATOR = '\r'
/** No policy applies to a name that begins so. */
const PREFIX = `amq.rabbitmq.waiting${SEPARATOR}`

export const waitingNameOf = (source: string, target: string): string => `${PREFIX}${source}${SEPARATOR}${target}`

/** @returns undefined unless this is the name of a waiting queue */
export function waitingRoleOf(name: string): Role | undefined {
  if (!name.startsWith(PREFIX)) return undefined
  const endOfSource = name.lastIndexOf(SEPARATOR)
  const source = name.slice(PREFIX.length, endOfSource)
  const target = name.slice(endOfSource + 1)
  const sourceRole = roleOf(source)
  return {
    ...sourceRole,
    waits: { source, target },
    forwardsAll: true,
    ordersByDue: false,
    consumer: FORWARDING_CONSUMER,
    logFields: () => sourceRole.logFields(source),
    completeJob: (job, { waiting }) => ({ meta: { ...plainMetaOf(job), waiting }, payload: job.payload }),
    toForwarded: forwardUnchanged,
  }
}

/** A waiting message got its headers when it left its source, so it gets no further ones. */
function forwardUnchanged(message: Message): ForwardedMessage {
  const { routingKey, hiddenKeys = [], waiting } = message
  const forwarded = { message: { ...message }, keys: [routingKey, ...ccKeysOf(message), ...hiddenKeys] }
  // Only a delayed message has `exchanges`. It has been published, so it can close no cycle of dead letters.
  return waiting?.exchanges === undefined
    ? { ...forwarded, mayEnter: cycleCheckOf(message) }
    : { ...forwarded, exchanges: waiting.exchanges, mayEnter: () => true }
}
