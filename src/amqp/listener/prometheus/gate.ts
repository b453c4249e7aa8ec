/** Who may scrape. Totals are open, as in RabbitMQ. The names of queues are as private as the queues. */
import type { IncomingMessage } from 'node:http'
import { commandName } from '../../../platform/base/installation.ts'
import { isSameSecret, monitoringToken } from '../../../platform/keys/tokens.ts'
import { readBasic } from '../../../platform/net/basic.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import { LOGIN_STEP } from '../../../protocol/rights.ts'
import type { Admit } from '../access/logins.ts'
import { tagsOf } from '../management/viewer.ts'

/** @param hasNames whether the answer would name queues, exchanges or virtual hosts  @returns why not, or null */
export type Gate = (request: IncomingMessage, hasNames: boolean) => Promise<string | null>

export function createGate(
  { config, clusterKey, door }: Pick<RoleContext, 'config' | 'clusterKey' | 'door'>,
  admit: Admit,
): Gate {
  const { access } = config.prometheus
  const token = monitoringToken(clusterKey)
  // This port has no TLS, and a listener with a certificate takes no password without it.
  const takesPasswords = config.listenerTls === undefined
  const needs = [
    `the bearer token that ${commandName()} monitoring-token prints`,
    ...(takesPasswords ? ['the login of a user with the tag monitoring or administrator'] : []),
  ].join(', or ')

  async function isMonitor(authorization = ''): Promise<boolean> {
    if (isSameSecret(authorization, `Bearer ${token}`)) return true
    const given = takesPasswords ? readBasic(authorization) : null
    const login = given && (await admit(given.user, given.password))
    return login ? tagsOf(login).some((tag) => tag === 'monitoring' || tag === 'administrator') : false
  }

  return async ({ headers }, hasNames) => {
    const isOpen = access === 'open' || (access === 'totals' && (!hasNames || !door.isClosed))
    if (isOpen || (await isMonitor(headers.authorization))) return null
    if (access === 'login') return `a scrape needs ${needs}`
    return `the metrics of single queues need ${needs}; AMQP_PROMETHEUS_ACCESS=open shows them to everybody; ${LOGIN_STEP}`
  }
}
