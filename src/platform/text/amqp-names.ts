/** From the name of an AMQP queue to that of its native queue, and back. */
import { createHash } from 'node:crypto'
import type { AmqpName } from '../../protocol/console/amqp.ts'
import { checkName } from '../../protocol/names.ts'

const PREFIX = 'amqp.'
const HASHED = /^amqp\.(.*)~[0-9a-f]{16}$/
/** Nobody can type the listener's name for the delay queue, and no client can declare the one that people see. */
const DELAYS = { own: '\rdelayed', inNativeName: '_delayed', shown: 'amq.delayed' }

/** Two such names are never two spellings of one. */
const isPlain = (name: string): boolean =>
  name === name.normalize() && /^[\p{Script=Latin}!-~]+( [\p{Script=Latin}!-~]+)*$/u.test(name)

/** Whether the native queue gets the same name, if that is free. */
export const keepsName = (name: string): boolean =>
  checkName(name, 'name') === null && isPlain(name) && !name.startsWith(PREFIX)

export const isHashed = (native: string): boolean => HASHED.test(native)

/** @param name the full name. That of a queue outside `/` is never plain, and shows as `vhost/queue`. */
export function hashed(name: string): string {
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 16)
  return `${PREFIX}${name
    .replace('\n', '/')
    .replace(/[^!-~]/g, '_')
    .slice(0, 42)}~${hash}`
}

export function hashedNameOf({ vhost, name }: AmqpName): string {
  const own = name === DELAYS.shown ? DELAYS.own : name
  return hashed(vhost === '/' ? own : `${vhost}\n${own}`)
}

/** @param exists whether a native queue has this name */
export async function nativeNameOf(queue: AmqpName, exists: (native: string) => Promise<boolean>): Promise<string> {
  const native = hashedNameOf(queue)
  const mayBeNative = isHashed(queue.name) || (queue.vhost === '/' && keepsName(queue.name))
  return mayBeNative && !(await exists(native)) ? queue.name : native
}

/** A short name in ASCII stands whole before the hash, which tells where its virtual host ends. */
export function readBack(native: string): AmqpName | undefined {
  const parts = HASHED.exec(native)?.[1]?.split('/') ?? []
  return parts
    .map((_, at) => ({ vhost: parts.slice(0, at).join('/') || '/', name: parts.slice(at).join('/') }))
    .flatMap((one) => (one.name === DELAYS.inNativeName ? [one, { ...one, name: DELAYS.shown }] : one))
    .find((one) => hashedNameOf(one) === native)
}

/**
 * The AMQP names of those native names that are hashed.
 * @param readDeclared is called only if a name is cut or changed. If it fails, such names are left out.
 */
export async function findAmqpNames(
  natives: readonly string[],
  readDeclared: () => Promise<ReadonlyMap<string, AmqpName>>,
): Promise<Map<string, AmqpName>> {
  const found = new Map<string, AmqpName>()
  let declared: ReadonlyMap<string, AmqpName> | undefined
  for (const native of natives.filter(isHashed)) {
    const whole = readBack(native)
    if (whole === undefined) declared ??= await readDeclared().catch(() => new Map())
    const one = whole ?? declared?.get(native)
    if (one?.name === DELAYS.own) found.set(native, { ...one, name: DELAYS.shown })
    // Nobody can type the name of a queue for waiting letters either, so it keeps its native one.
    else if (one?.name.includes('\r') === false) found.set(native, one)
  }
  return found
}
