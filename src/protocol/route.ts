/**
 * The second route between servers, through the proxy; docs/protocol.md describes it.
 *
 * Messages are publications on the receiver's inbox. The short signals that decide whether the route is used travel as
 * subscriptions, which a proxy passes to the servers only. So subscribers see nothing until the route is really in use.
 */
import { isMap } from './envelope.ts'
import { type Instance, isCount, isInstance } from './replica.ts'
import { REPLICA_PREFIX } from './topics.ts'

export const INBOX_PREFIX = `${REPLICA_PREFIX}/to/`
export const CALL_PREFIX = `${REPLICA_PREFIX}/call/`
export const ABSENT_PREFIX = `${REPLICA_PREFIX}/absent/`

/** A server subscribes to this topic for as long as it runs. */
export const inboxOf = (server: string): string => `${INBOX_PREFIX}${server}`

/** A box that only its receiver can open. The sender never uses a `number` twice. */
export type Sealed = { instance: Instance; number: number; box: Uint8Array }

export function readSealed(value: unknown): Sealed | null {
  if (!isMap(value) || value.service !== 'sealed' || !isMap(value.data)) return null
  const { instance, number, box } = value.data
  return isInstance(instance) && isCount(number) && box instanceof Uint8Array ? { instance, number, box } : null
}

/** A call from one server to another, or a proxy's notice that a server has no inbox there. */
export type Signal = { type: 'call'; to: string; sealed: Sealed } | { type: 'absent'; server: string; proxy: string }

export const callTopic = (to: Instance, { instance, number, box }: Sealed): string =>
  `${CALL_PREFIX}${to}/${instance}/${number}/${Buffer.from(box).toString('base64url')}`

export const absentTopic = (server: string, proxy: string): string => `${ABSENT_PREFIX}${server}/${proxy}`

export const isSignal = (topic: string): boolean => topic.startsWith(CALL_PREFIX) || topic.startsWith(ABSENT_PREFIX)

const CALL = /^replica\/call\/([^/]+)\/([^/]+)\/(\d{1,15})\/([\w-]+)$/
const ABSENT = /^replica\/absent\/([^/]+)\/([^/]+)$/

/** @returns null if the topic is not a well-formed signal */
export function readSignal(topic: string): Signal | null {
  const absent = ABSENT.exec(topic)
  if (absent !== null) return { type: 'absent', server: absent[1]!, proxy: absent[2]! }
  const [, to, instance, number, box] = CALL.exec(topic) ?? []
  if (to === undefined || !isInstance(instance)) return null
  return { type: 'call', to, sealed: { instance, number: Number(number), box: Buffer.from(box!, 'base64url') } }
}
