/**
 * A *forwarding* passes AMQP messages on while the client that declared it is away: a binding, an alternate exchange,
 * or a queue's exchange for dead letters. Its owners are the keys that have declared it, and it works while one of them
 * has the rights that it needs. The listener enforces that, and the `keys` commands say what a change stops.
 */
import { type Needs, type Rights, refuseLacking } from './rights.ts'

export const EVENTS_EXCHANGE = 'compasso.events'
/** Only the pattern for all names allows this one. */
const EVERY_NAME = '*'

/** `owners` is missing once a client without a key has declared it. It then depends on no key. */
export type Owned = { owners?: readonly string[] | undefined }

export type Forwarding = { what: string; needs: Needs }

/** The names for which a key needs `--send` to put a message into a queue. */
export type SendNames = (queue: string) => string[]

/** A name can be given to a new key, so an owner is the start of a public key. No client chooses that. */
export const ownerOf = (publicKey: Buffer): string => publicKey.toString('hex', 0, 8)

/** The keys that may connect, by `ownerOf`. */
export type OwnerKeys = ReadonlyMap<string, { name: string; rights?: Rights }>

export function isAllowed({ owners }: Owned, needs: Needs, keys: OwnerKeys): boolean {
  const hasRights = (owner: string): boolean => {
    const key = keys.get(owner)
    return key !== undefined && refuseLacking({ key: key.name, rights: key.rights ?? null }, needs) === null
  }
  return owners?.some(hasRights) ?? true
}

/** A native queue may read a channel with another name, and the message would go there. */
export const sendNameOf = (name: string, native: { queue: string; channel: string } | undefined): string =>
  native?.queue === name ? native.channel : name

export type BindingEnds = { source: string; to: 'queue' | 'exchange'; destination: string }

export const bindingForwarding = ({ source, to, destination }: BindingEnds, sendNames: SendNames): Forwarding => ({
  what: `the bindings of ${to} ${JSON.stringify(destination)} to exchange ${JSON.stringify(source)}`,
  needs: {
    read: [source === EVENTS_EXCHANGE ? EVERY_NAME : source],
    send: to === 'queue' ? sendNames(destination) : [destination],
  },
})

/** The default exchange reaches every queue. */
export const alternateForwarding = (exchange: string, alternate: string): Forwarding => ({
  what: `the alternate exchange of ${JSON.stringify(exchange)}`,
  needs: { read: [exchange], send: [alternate || EVERY_NAME] },
})

export type DeadLetterSettings = {
  exclusive: boolean
  arguments: { 'x-dead-letter-exchange'?: string; 'x-dead-letter-routing-key'?: string }
}

/**
 * Whether the listener has made up this name. An exclusive queue with it needs no right, so every key can get replies.
 */
export const isMadeUp = (queue: string): boolean => /^amq\.(gen-|rabbitmq\.reply-to)/.test(queue)

/** Dead letters are a way to get the queue's messages. @returns null if the queue has no exchange for them */
export function deadLetterForwarding(
  queue: string,
  settings: DeadLetterSettings,
  sendNames: SendNames,
): Forwarding | null {
  const { 'x-dead-letter-exchange': exchange, 'x-dead-letter-routing-key': key } = settings.arguments
  if (exchange === undefined) return null
  return {
    what: `the dead letters of queue ${JSON.stringify(queue)}`,
    needs: {
      work: settings.exclusive && isMadeUp(queue) ? [] : [queue],
      send: exchange !== '' ? [exchange] : key === undefined ? [EVERY_NAME] : sendNames(key),
    },
  }
}
