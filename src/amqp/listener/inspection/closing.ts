/** Closes a connection on request, for the console, the commands and the management API. */
import type { Audit } from '../../../platform/logger/audit.ts'
import type { AmqpClient } from '../../../protocol/console/amqp.ts'
import { quote } from '../../../protocol/errors.ts'
import type { Connection } from '../connection.ts'
import { Refusal } from '../wire/refusal.ts'
import { type Clients, clientOf } from './rows.ts'

/** The client is told the `reason`, and the audit log also who has asked. */
type Closing = { by: string; reason: string; audit: Audit | undefined }

export function closeForOperator(clients: Clients, connection: Connection, { by, reason, audit }: Closing): AmqpClient {
  const client = clientOf(clients, connection)
  const { id, name, user, address } = client
  const text = `an operator (${by}) has closed the AMQP connection ${quote(name || id)} of ${user} at ${address}`
  audit?.('connection_closed', text, { id, connection: name, user, address, by })
  void connection.close(new Refusal('CONNECTION_FORCED', reason))
  return client
}
