/** Shows a queue or channel with a hashed name by its virtual host and its name in AMQP. */

import { decodeHashedName } from '../../platform/text/amqp-names.ts'
import type { AmqpName } from '../../protocol/console/amqp.ts'
import { shellArguments, shellOption } from '../../protocol/display/shell.ts'
import { quote } from '../../protocol/errors.ts'

/** By native name. cluster/amqp-names.ts fills it. A hash stands for one name, so no entry gets out of date. */
export const amqpNames = new Map<string, AmqpName>()

const amqpNameOf = (native: string): AmqpName | undefined => amqpNames.get(native) ?? decodeHashedName(native)

/** The native names of the queues that this command was given by their names in AMQP. */
export const givenByAmqpName = new Set<string>()

/** Such as `mail (shop)`. The result needs escaping. */
export function readableName(native: string): string {
  const amqp = amqpNameOf(native)
  return amqp === undefined ? native : `${amqp.name} (${amqp.vhost})`
}

/** Piped output keeps the native name, which scripts search for and pass on. The result needs escaping. */
export function shownName(native: string): string {
  const expectsAmqpName = process.stdout.isTTY || givenByAmqpName.has(native)
  return expectsAmqpName ? readableName(native) : native
}

export function quotedName(native: string): string {
  const amqp = amqpNameOf(native)
  return amqp === undefined ? quote(native) : `${quote(amqp.name)} in virtual host ${quote(amqp.vhost)}`
}

/**
 * The arguments of a command that a person can paste: the queue, any further names, and options.
 * @param options already quoted
 */
export function typedName(native: string, names: readonly string[] = [], ...options: string[]): string {
  const amqp = amqpNameOf(native)
  if (amqp === undefined) return shellArguments([native, ...names], ...options)
  return shellArguments([amqp.name, ...names], shellOption('--vhost', amqp.vhost), ...options)
}

/** The same for the option `--channel`. */
export function typedChannel(native: string): string {
  const amqp = amqpNameOf(native)
  if (amqp === undefined) return shellOption('--channel', native)
  return `${shellOption('--channel', amqp.name)} ${shellOption('--vhost', amqp.vhost)}`
}

/** For the refusals of servers. They cut long names, and one that may then mean several queues stays as it is. */
export const withAmqpNames = (description: string): string =>
  description.replace(/"amqp\.(?:[^"\\]|\\.)*"/g, (quoted) => {
    const meant = [...amqpNames.keys()].filter((native) => quote(native) === quoted)
    return meant.length === 1 ? quotedName(meant[0]!) : quoted
  })
