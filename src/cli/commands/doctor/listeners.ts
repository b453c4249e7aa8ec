/** The checks of `doctor` that concern the AMQP listeners: their standing, their port and their certificates. */

import { readCompose } from '../../../platform/config/compose.ts'
import type { Config } from '../../../platform/config/config.ts'
import { reachable } from '../../../platform/config/peers.ts'
import { AskError } from '../../../platform/net/ask.ts'
import { getJson } from '../../../platform/net/http.ts'
import { inspectCertificate } from '../../../platform/net/tls-files.ts'
import { isLoopback } from '../../../platform/process/open-ports.ts'
import { OF_PROCESSES } from '../../../protocol/display/troubles.ts'
import { quote } from '../../../protocol/errors.ts'
import {
  type CertificateState,
  describeStoredUsers,
  LACKS_TLS,
  type NoListener,
  UNPROTECTED,
} from '../../../protocol/listener-health.ts'
import { HEALTH_OFFSETS } from '../../../protocol/ports.ts'
import { tryPort } from '../../../run/launcher/checks.ts'
import { type FoundListener, findListeners } from '../../cluster/listeners.ts'
import { usesLogin } from '../../cluster/login.ts'
import { hasNodes, starterOf } from '../../cluster/starting.ts'
import { remedyOf } from '../../terminal/diagnosis.ts'
import { describeListener } from '../status/listeners.ts'
import { checkConsumers } from './consumers.ts'
import { type Finding, fine, warning, wrong } from './finding.ts'
import { busyPort } from './machine.ts'

const DAY_MS = 86_400_000
/** Automatic renewal usually begins 30 days before the end, so it has failed if only this much is left. */
const WARN_DAYS = 14
const LIMIT_MS = 3000

/** @param present the processes that can be reached */
export async function checkListeners(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  if (config.keyFile !== null) return []
  // The check of the servers says why a login cannot ask the console.
  const nullIfUnasked = (error: unknown): Promise<never> | null =>
    usesLogin(config) && error instanceof AskError ? null : Promise.reject(error)
  const found = present.size === 0 ? [] : await findListeners(config).catch(nullIfUnasked)
  if (found === null) return []
  const findings = [...judgeListeners(found), ...(found.length === 0 ? [] : await checkConsumers(config))]
  findings.push(...checkNodeWithout(await askOwnNode(config)))
  const { amqpPort: port } = config
  const own = `${config.advertiseHost}:${port}`
  const isRunning = found.some(({ address, state }) => address === own && state !== 'unreachable')
  if (port === null || isRunning || readCompose() !== null) return findings
  // Without a cluster, the check of all ports covers this one.
  if (present.size === 0) return checkSettings(config)
  const code = await tryPort(config.bindHost, port)
  const next = hasNodes(config)
    ? "the node's log says why its listener does not run"
    : `start it, or restart the cluster with this AMQP_PORT: ${starterOf(config)}`
  const absent = (found.some(({ state }) => state === 'active') ? warning : wrong)(
    'listener',
    `none runs at ${own}`,
    next,
  )
  return [...findings, code === null ? absent : busyPort(config, port, 'listener', code), ...checkSettings(config)]
}

async function askOwnNode({ peers, bindHost, healthPort }: Config): Promise<NoListener> {
  if (peers.length === 0) return {}
  const url = `http://${reachable(bindHost)}:${healthPort + HEALTH_OFFSETS.node}/healthz`
  return ((await getJson(url, LIMIT_MS).catch(() => null)) ?? {}) as NoListener
}

/** Says why the node of this host has no listener. Without defined users, nobody may want one. */
function checkNodeWithout({ noListener }: NoListener): Finding[] {
  if (noListener === undefined) return []
  const { found, next } = LACKS_TLS
  return [noListener.hasUsers ? warning('listener', found, next) : fine('listener', `${found}; ${next}`)]
}

export function judgeListeners(found: readonly FoundListener[]): Finding[] {
  const isServed = found.some(({ state }) => state === 'active')
  const findings = found.flatMap((one) => [
    standingOf(one, isServed),
    ...(one.certificate === undefined ? [] : [judgeCertificate(one.certificate, one.name)]),
  ])
  if (found.some(({ unprotected }) => unprotected))
    findings.push(warning('access', UNPROTECTED.found, UNPROTECTED.next))
  for (const risk of found.flatMap(describeStoredUsers)) findings.push(warning('users', risk.found, risk.next))
  const weak = found.flatMap(({ guestPasswords = [] }) => guestPasswords.map((name) => quote(name)))
  if (weak.length > 0)
    findings.push(
      warning(
        'users',
        `everybody who reaches the AMQP port can log in as ${weak.join(', ')} with the password guest`,
        'set RABBITMQ_DEFAULT_PASS, or change the password where the user is defined',
      ),
    )
  // A listener whose health was not read lacks the field.
  const [first, ...others] = found.filter((one) => 'definitions' in one)
  const other = others.find(({ definitions }) => definitions !== first!.definitions)
  if (other === undefined) return findings
  const next = 'give all the same AMQP_DEFINITIONS and RABBITMQ_DEFAULT_ variables, and restart them'
  return [...findings, wrong('listener', `${first!.name} and ${other.name} have different users or definitions`, next)]
}

function standingOf(one: FoundListener, isServed: boolean): Finding {
  const found = describeListener(one)
  if (one.state === 'active' || one.state === 'standby') return fine('listener', found)
  if (one.state === 'unreachable') return wrong('listener', found, 'start that listener or another one')
  if (isServed) return wrong('listener', found, "check that it reaches the brokers, and the active listener's address")
  return wrong('listener', found, remedyOf({ row: OF_PROCESSES.no_clients }))
}

/** What would keep a listener with this configuration from starting. */
function checkSettings({ access, bindHost, listenerTls, amqpWithoutTls }: Config): Finding[] {
  if (listenerTls !== undefined) return [judgeCertificate(inspectCertificate(listenerTls), 'the listener')]
  if (access !== 'keys' || isLoopback(bindHost) || amqpWithoutTls) return []
  const found = `with ACCESS=keys and BIND_HOST=${bindHost}, the listener needs TLS`
  return [wrong('certificate', found, 'set LISTENER_CERT_FILE and LISTENER_KEY_FILE, or AMQP_WITHOUT_TLS=1')]
}

function judgeCertificate(certificate: CertificateState, who: string): Finding {
  if ('problem' in certificate)
    return wrong('certificate', `${who} cannot use ${certificate.problem}`, 'correct or replace that file')
  const found = `that of ${who} expires on ${new Date(certificate.until).toISOString().slice(0, 10)}`
  if (certificate.until - Date.now() > WARN_DAYS * DAY_MS) return fine('certificate', found)
  return warning('certificate', found, 'renew LISTENER_CERT_FILE; after that day, clients will refuse it')
}
