/** `list_queues`, in RabbitMQ's formats. */
import { ListenerError, readQueueList } from '../../platform/net/ask-listener.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { type Call, misuse, needsKey, type Result, type Subcommand, unavailable } from './call.ts'
import { healthUrl } from './condition.ts'
import { columnsOf, showTable, TABLE_FORMATTERS } from './table.ts'

export const LIST_QUEUES: Subcommand = { operands: [0, Infinity], formatters: TABLE_FORMATTERS, run: listQueues }

async function listQueues({ config, token, isOperator, operands, flags }: Call): Promise<Result> {
  if (!isOperator) throw needsKey('list_queues')
  const { vhost = '/', timeout = '60' } = flags
  const columns = columnsOf(operands, ['name', 'messages'])
  const rows = await readQueueList([healthUrl(config, 'listener')], vhost, columns, token).catch((error: Error) => {
    const isRefused = error instanceof ListenerError && error.status === 400
    throw isRefused ? misuse(error.message) : unavailable(error.message)
  })
  // While a listener serves, none of its queues is offline.
  const shown = flags.offline && !flags.online ? [] : rows
  return {
    banner: `Timeout: ${timeout}.0 seconds ...\nListing queues for vhost ${escapeControls(vhost)} ...`,
    lines: showTable(columns, shown, flags),
  }
}
