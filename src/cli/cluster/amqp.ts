/** Asks the active AMQP listener for a command. */
import { hostname } from 'node:os'
import { commandName } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import { monitoringToken } from '../../platform/keys/tokens.ts'
import { acceptChoices, closeAmqp, ListenerError, readAmqp, WHY_ABSENT } from '../../platform/net/ask-listener.ts'
import type { AmqpAbsence, AmqpClient, AmqpOpenChoices, AmqpReport, AmqpScope } from '../../protocol/console/amqp.ts'
import { quote } from '../../protocol/errors.ts'
import { EXIT, Failure, misuse } from '../failure.ts'
import { callConsole } from './console.ts'
import { findClusterKey, findClusterKeyIfAny } from './keys.ts'
import { readListenerHealth } from './listeners.ts'
import { AN_ADMINISTRATORS_LOGIN, usesLogin } from './login.ts'

async function findUrls(config: Config): Promise<string[]> {
  if (config.keyFile !== null)
    throw misuse("this command is for the cluster's operator — run it on a host of the cluster, without KEY_FILE")
  const urls = (await readListenerHealth(config)).map(({ url }) => url)
  if (urls.length > 0) return urls
  throw new Failure(WHY_ABSENT.none, EXIT.unreachable)
}

function asFailure(error: unknown): never {
  if (!(error instanceof ListenerError)) throw error
  if (error.status === 401)
    throw new Failure(
      `the listener asks for its cluster's key — set the cluster's DATA_DIR, or ${AN_ADMINISTRATORS_LOGIN}`,
    )
  throw new Failure(error.message, error.status === 503 ? EXIT.unreachable : EXIT.failed)
}

async function askForReport(config: Config, query: Record<string, string>): Promise<AmqpReport | AmqpAbsence> {
  if (usesLogin(config)) return callConsole(config, 'amqp', { query })
  const urls = await findUrls(config)
  const key = await (config.access === 'keys' ? findClusterKey : findClusterKeyIfAny)(config)
  return readAmqp(urls, query, key && monitoringToken(key)).catch(asFailure)
}

export async function readReport(config: Config, query: Record<string, string>): Promise<AmqpReport> {
  const report = await askForReport(config, query)
  if (report.state === 'active') return report
  throw new Failure(WHY_ABSENT[report.state], EXIT.unreachable)
}

export async function closeConnection(config: Config, id: string): Promise<{ closed: AmqpClient }> {
  if (!/^\d{1,16}-\d{1,16}-\w{1,4}$/.test(id))
    throw misuse(`${quote(id)} is not the id of a connection — ${commandName()} amqp connections lists them`)
  if (usesLogin(config)) return callConsole(config, 'amqp close', { id })
  return closeAmqp(await findUrls(config), await findClusterKey(config), id, `a command on ${hostname()}`).catch(
    asFailure,
  )
}

/** @returns the choices that were open */
export async function acceptPolicies(config: Config, scope: AmqpScope): Promise<AmqpOpenChoices> {
  if (usesLogin(config)) return callConsole(config, 'amqp accept', scope)
  return acceptChoices(await findUrls(config), await findClusterKey(config), scope).catch(asFailure)
}
