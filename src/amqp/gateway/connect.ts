/** Opens the connection that AMQP_URL describes. */
import { type ChannelModel, connect, credentials } from 'amqplib'
import type { TlsFiles } from '../../platform/config/tls.ts'
import { explainOpening } from '../../platform/net/tls-errors.ts'
import { readTlsFiles } from '../../platform/net/tls-files.ts'

const CONNECTION = { noDelay: true, timeout: 10_000, clientProperties: { connection_name: 'compasso' } }
/** RabbitMQ gives the requests of a frozen AMQP gateway to another after two or three of these intervals. */
const HEARTBEAT_SECONDS = 10

export async function connectRabbit(text: string, tls: TlsFiles | undefined): Promise<ChannelModel> {
  const url = new URL(text)
  if (!url.searchParams.has('heartbeat')) url.searchParams.set('heartbeat', String(HEARTBEAT_SECONDS))
  const options = { ...CONNECTION, ...loginOf(url), ...(tls && readTlsFiles(tls)) }
  return connect(url.href, options).catch((error: Error) => {
    throw explainOpening(error, 'amqp', tls)
  })
}

/** amqplib reads percent-encoded bytes as Latin-1. That is left to it only where they are not UTF-8. */
function loginOf({ username, password }: URL): object {
  if (username === '' && password === '') return {}
  try {
    return { credentials: credentials.plain(decodeURIComponent(username), decodeURIComponent(password)) }
  } catch {
    return {}
  }
}
