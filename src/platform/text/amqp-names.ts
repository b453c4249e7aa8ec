/**
 * Maps the name of an AMQP queue to the name of the cluster's own (*native*) queue that stores its messages, and back.
 * AMQP allows names that native queues may not have, and each virtual host has names of its own. So only a plain name
 * in the virtual host `/` is used as it is. Any other queue, or one whose name is not free, gets a *hashed* name:
 * `amqp.`, a readable beginning of its name, `~`, and 16 hex digits of a hash, as in `amqp.shop/mail~0123456789abcdef`.
 * The AMQP listener makes these names, and the commands and the console turn them back for people.
 */
import { createHash } from 'node:crypto'
import type { AmqpName } from '../../protocol/console/amqp.ts'
import { checkName } from '../../protocol/names.ts'

const ROOT_VHOST = '/'
const HASHED_PREFIX = 'amqp.'
const HASHED_NAME = /^amqp\.(.*)~[0-9a-f]{16}$/
const HASH_DIGITS = 16
const MAX_READABLE_LENGTH = 42

// The listener removes line breaks from the names that clients give, so it can use both characters for itself.
/** Stands between the virtual host and the queue in the *full name* of a queue outside `/`. */
const VHOST_SEPARATOR = '\n'
/** Occurs only in the names of the listener's hidden queues. */
const HIDDEN_MARK = '\r'

/** The three names of the hidden queue in which delayed messages wait. */
const DELAY_QUEUE = {
  inListener: `${HIDDEN_MARK}delayed`,
  inHashedName: '_delayed',
  /** People can type this one, and no client can declare it, because AMQP reserves the prefix `amq.`. */
  forPeople: 'amq.delayed',
}

/** True for words of Latin letters and visible ASCII in NFC, which have no second Unicode spelling. */
const isPlain = (name: string): boolean =>
  name === name.normalize() && /^[\p{Script=Latin}!-~]+( [\p{Script=Latin}!-~]+)*$/u.test(name)

/** Whether the native queue gets the same name as the AMQP queue, provided that this name is free. */
export const keepsName = (name: string): boolean =>
  checkName(name, 'name') === null && isPlain(name) && !name.startsWith(HASHED_PREFIX)

export const isHashed = (nativeName: string): boolean => HASHED_NAME.test(nativeName)

/** The hashed name for a full name. Its readable part has `vhost/queue`, with `_` for all but visible ASCII. */
export function hashed(fullName: string): string {
  const hash = createHash('sha256').update(fullName).digest('hex').slice(0, HASH_DIGITS)
  const readable = fullName.replace(VHOST_SEPARATOR, '/').replace(/[^!-~]/g, '_')
  return `${HASHED_PREFIX}${readable.slice(0, MAX_READABLE_LENGTH)}~${hash}`
}

/** The hashed name for a queue as people name it. */
export function hashedNameOf({ vhost, name }: AmqpName): string {
  const inListener = name === DELAY_QUEUE.forPeople ? DELAY_QUEUE.inListener : name
  return hashed(vhost === ROOT_VHOST ? inListener : `${vhost}${VHOST_SEPARATOR}${inListener}`)
}

/**
 * The native name for a name that a person has given, which may be a native name already. If a native queue has the
 * hashed name, that one is meant.
 * @param exists whether a native queue has this name
 */
export async function nativeNameOf(queue: AmqpName, exists: (nativeName: string) => Promise<boolean>): Promise<string> {
  const hashedName = hashedNameOf(queue)
  const mayBeNative = isHashed(queue.name) || (queue.vhost === ROOT_VHOST && keepsName(queue.name))
  return mayBeNative && !(await exists(hashedName)) ? queue.name : hashedName
}

/**
 * Recovers the AMQP name from a hashed name alone. Any `/` in the readable part may be the end of the virtual host, so
 * each split is tried against the hash.
 * @returns undefined if the name is not hashed, or if its readable part was truncated or has lost a character
 */
export function decodeHashedName(nativeName: string): AmqpName | undefined {
  const parts = HASHED_NAME.exec(nativeName)?.[1]?.split('/') ?? []
  return parts
    .map((_, split) => ({ vhost: parts.slice(0, split).join('/') || ROOT_VHOST, name: parts.slice(split).join('/') }))
    .flatMap((guess) =>
      guess.name === DELAY_QUEUE.inHashedName ? [guess, { ...guess, name: DELAY_QUEUE.forPeople }] : guess,
    )
    .find((guess) => hashedNameOf(guess) === nativeName)
}

/**
 * The AMQP names of those native names that are hashed. The listener's hidden queues are left out, because nobody could
 * type their names, except for the queue of delayed messages.
 * @param readDeclared asks the cluster for the declared queues, by native name. It is called only if a name cannot be
 *   decoded. If it fails, such names are left out.
 */
export async function findAmqpNames(
  nativeNames: readonly string[],
  readDeclared: () => Promise<ReadonlyMap<string, AmqpName>>,
): Promise<Map<string, AmqpName>> {
  const found = new Map<string, AmqpName>()
  let declared: ReadonlyMap<string, AmqpName> | undefined
  for (const nativeName of nativeNames.filter(isHashed)) {
    const decoded = decodeHashedName(nativeName)
    if (decoded === undefined) declared ??= await readDeclared().catch(() => new Map())
    const queue = decoded ?? declared?.get(nativeName)
    if (queue?.name === DELAY_QUEUE.inListener) found.set(nativeName, { ...queue, name: DELAY_QUEUE.forPeople })
    else if (queue !== undefined && !queue.name.includes(HIDDEN_MARK)) found.set(nativeName, queue)
  }
  return found
}
