/**
 * The second route between servers, through the proxy; test/vectors/internal-protocol.md describes it.
 *
 * Messages are publications on the receiver's inbox. The short signals that decide whether the route is used travel as
 * subscriptions, which a proxy passes to the servers only. So subscribers see nothing until the route is really in use.
 */
import { isMap } from './envelope.ts'
import { type Instance, isCount, isInstance } from './replica.ts'
import { REPLICA_PREFIX } from './topics.ts'

export const INBOX_PREFIX = `${REPLICA_PREFIX}/to/`

/** A server subscribes to this topic for as long as it runs. */
export const inboxOf = (server: string): string => `${INBOX_PREFIX}${server}`

/** A box that only its receiver can open. The sender never uses a `number` twice. */
export type Sealed = { instance: Instance; number: number; box: Uint8Array }

export function readSealed(value: unknown): Sealed | null {
  if (!isMap(value) || value.service !== 'sealed' || !isMap(value.data)) return null
  const { instance, number, box } = value.data
  return isInstance(instance) && isCount(number) && box instanceof Uint8Array ? { instance, number, box } : null
}

/**
 * A call from one server to another; a proxy's answer to a call whose receiver has no inbox there; or a proxy's notice
 * to all that a server has left it.
 */
export type Signal =
  | { type: 'call'; to: string; sealed: Sealed }
  | { type: 'absent'; to: string; server: string; proxy: string }
  | { type: 'left'; server: string }

export const callTopic = (to: Instance, { instance, number, box }: Sealed): string =>
  `${REPLICA_PREFIX}/call/${to}/${instance}/${number}/${Buffer.from(box).toString('base64url')}`

export const absentTopic = (to: string, server: string, proxy: string): string =>
  `${REPLICA_PREFIX}/absent/${to}/${server}/${proxy}`

export const leftTopic = (server: string): string => `${REPLICA_PREFIX}/left/${server}`

export const isSignal = (topic: string): boolean => /^replica\/(call|absent|left)\//.test(topic)

/** @returns null if the topic is not a well-formed signal */
export function readSignal(topic: string): Signal | null {
  const [prefix, type, first = '', second = '', third = '', box = ''] = topic.split('/')
  if (prefix !== REPLICA_PREFIX) return null
  if (type === 'left') return { type, server: first }
  if (type === 'absent') return { type, to: first, server: second, proxy: third }
  if (type !== 'call' || !isInstance(second) || !/^\d{1,15}$/.test(third)) return null
  return { type, to: first, sealed: { instance: second, number: Number(third), box: Buffer.from(box, 'base64url') } }
}
