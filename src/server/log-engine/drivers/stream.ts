/** The log on RabbitMQ: a stream, over AMQP 0-9-1. An entry's cursor is RabbitMQ's offset, which counts from 0. */
import { type ConsumeMessage, connect } from 'amqplib'
import type { LogLocation } from '../../../core/log-engine/state.ts'
import { StartError } from '../../../platform/base/start-error.ts'
import { explainOpening } from '../../../platform/net/tls-errors.ts'
import { readTlsFiles } from '../../../platform/net/tls-files.ts'
import { LOG_NAME, type Log, type OpenLog, type Reading } from './log.ts'

/** How many entries RabbitMQ sends ahead. */
const PREFETCH = 64
/**
 * RabbitMQ uses some cursors for notes of its own, such as one at the start of each segment file. A gap of more than
 * this is a segment that it has deleted: those have 500 MB, and so at least 500 entries.
 */
const MAX_NOTES = 100

export const openStream: OpenLog = (reading) =>
  open(reading).catch((error: Error) => {
    if (/ACCESS.REFUSED - (\w+ )?access to/.test(error.message))
      throw new StartError(
        `it refuses the user ${reading.address.username}, who needs the permissions to configure, write and read ${LOG_NAME}`,
      )
    if (/ACCESS.REFUSED/.test(error.message))
      throw new StartError(`it refuses the user ${reading.address.username}; check password and permissions`)
    if (/PRECONDITION.FAILED - inequivalent/.test(error.message))
      throw new StartError(`its queue ${LOG_NAME} is not a plain stream; choose another virtual host`)
    // A node that is starting answers like this too.
    if (error.message.includes('Expected ConnectionOpenOk'))
      throw new Error(`it does not open the virtual host ${reading.address.vhost} for this user`)
    throw error
  })

async function open({ address, node, from, onEntry, onFailure, signal }: Reading): Promise<Log> {
  const { username, password, vhost, tls } = address
  const protocol = tls === undefined ? 'amqp' : 'amqps'
  const socketOptions = { noDelay: true, signal, ...(tls && readTlsFiles(tls)) }
  const connection = await connect(
    { protocol, hostname: node.host, port: node.port, username, password, vhost: encodeURIComponent(vhost) },
    socketOptions,
  ).catch((error: Error) => {
    throw explainOpening(error, 'amqp', tls)
  })
  connection.on('error', onFailure).on('close', () => onFailure(new Error('it has closed the connection')))
  connection.on('blocked', (reason) => onFailure(new Error(`it takes no messages: ${reason}`)))
  // A channel's error also rejects the call that has caused it. That must come first, because `openStream` explains it.
  const onChannelError = (error: Error): void => void setImmediate(onFailure, error)
  // RabbitMQ passes unconfirmed messages on to a stream's new leader.
  const channel = await connection.createConfirmChannel()
  channel.on('error', onChannelError)
  await channel.assertQueue(LOG_NAME, { durable: true, arguments: { 'x-queue-type': 'stream' } })

  const offsetOf = countFrom(from)
  const consume = async (start: number | 'last'): Promise<void> => {
    // On a channel that has read the stream already, RabbitMQ may deliver to a consumer that amqplib does not know.
    const reader = await connection.createChannel()
    reader.on('error', onChannelError)
    await reader.prefetch(PREFETCH)
    let isWanted: boolean | undefined
    const take = (message: ConsumeMessage | null): void => {
      if (signal.aborted || isWanted === false) return
      if (message === null) return onFailure(new Error('it has cancelled the reading of the stream'))
      reader.ack(message)
      const cursor = Number(message.properties.headers?.['x-stream-offset'])
      isWanted ??= start !== 'last' || cursor <= from.cursor
      if (isWanted) onEntry({ offset: offsetOf(cursor), cursor, bytes: message.content })
      else
        reader
          .close()
          .then(() => consume(from.cursor))
          .catch(onFailure)
    }
    await reader.consume(LOG_NAME, take, { arguments: { 'x-stream-offset': start } })
  }
  // A reader that asks for an offset beyond the end gets nothing, so it would not notice that entries are gone. Reading
  // therefore begins at the end, and goes back to `from` if that is earlier.
  await consume('last')
  return { append: (record) => void channel.sendToQueue(LOG_NAME, record, { persistent: true }) }
}

/** Numbers the entries that follow a known one. Of earlier entries, the follower only needs to know that they are earlier. */
function countFrom(known: LogLocation): (cursor: number) => number {
  let last = known.offset === 0 ? { offset: 0, cursor: -1 } : known
  return (cursor) => {
    const distance = cursor - last.cursor
    if (distance < 0) return Math.min(cursor + 1, last.offset - 1)
    if (distance > 0) last = { offset: last.offset + (distance > MAX_NOTES ? distance : 1), cursor }
    return last.offset
  }
}
