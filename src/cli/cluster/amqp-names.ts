/** Asks the cluster which native queue an AMQP queue is, and the other way round. */
import type { Client } from '../../client/client.ts'
import { commandName } from '../../platform/base/installation.ts'
import { findAmqpNames, hashedNameOf, isHashed, keepsName, nativeNameOf } from '../../platform/text/amqp-names.ts'
import type { AmqpName } from '../../protocol/console/amqp.ts'
import { quote } from '../../protocol/errors.ts'
import { checkName } from '../../protocol/names.ts'
import { Failure } from '../failure.ts'
import { amqpNames } from '../terminal/queue-names.ts'
import { withClient } from './session.ts'

/** A command can do without the names. */
const BRIEFLY = { deadlineMs: 3000 }

async function readDeclared(client: Client): Promise<Map<string, AmqpName>> {
  const { ROOT, readRoutes } = await import('../../amqp/listener/saved.ts')
  const declared = new Map<string, AmqpName>()
  for (const route of await readRoutes((after) => client.call<string>('routes', { after }, BRIEFLY)))
    if (route.kind === 'queue') declared.set(route.queue, { vhost: route.vhost ?? ROOT, name: route.name })
  return declared
}

/** Call this before these queues or channels are shown, or else long names and those with accents keep their hashes. */
export async function learnAmqpNames(natives: readonly string[]): Promise<void> {
  const unknown = natives.filter((native) => !amqpNames.has(native))
  const found = await findAmqpNames(unknown, () => withClient(readDeclared, { quiet: true }))
  for (const [native, amqp] of found) amqpNames.set(native, amqp)
}

const exists = (native: string): Promise<boolean> =>
  withClient(async (client) =>
    (await client.call('queues', { queue: native })).queues.some(({ queue }) => queue === native),
  )

/** @param mustExist false for a channel, which outlives its queue  @throws {Failure | CallError} */
export async function findNativeName(amqp: AmqpName, mustExist: boolean): Promise<string> {
  const native = await nativeNameOf(amqp, exists)
  if (native !== amqp.name) amqpNames.set(native, amqp)
  // A plain channel without a queue may have nothing to do with AMQP.
  const mayBeLeftOver = !mustExist && isHashed(native)
  if (mayBeLeftOver || (await exists(native))) return native
  const lists = `${commandName()} queues lists them, ${commandName()} amqp queues those in memory`
  throw new Failure(`found no replicated queue ${quote(amqp.name)} in virtual host ${quote(amqp.vhost)} — ${lists}`)
}

/** Without `--vhost`, a name that the listener always hashes means its queue in `/`, unless a native one has it. */
export async function findInRoot(name: string): Promise<string> {
  if (keepsName(name) || isHashed(name)) return name
  const amqp = { vhost: '/', name }
  // The command itself says why the cluster does not answer.
  if (!(await exists(hashedNameOf(amqp)).catch(() => false))) return name
  const isNative = checkName(name, 'name') === null && (await exists(name.normalize()))
  return isNative ? name : findNativeName(amqp, false)
}
