/** Reads the lists of the page AMQP. */
import type { AmqpAbsence, AmqpBinding, AmqpExchange, AmqpList, AmqpReport } from '../../../../protocol/console/amqp.ts'
import { type ApiError, request } from '../../api.ts'
import { type Answer, type Reading, useReading } from '../../reading.tsx'
import { type ApiBinding, manage } from './manage.ts'

/** Only an administrator gets all of the listener's report. */
export type Report = Pick<AmqpReport, 'state' | 'vhosts'> & Partial<AmqpReport>

type Found = (Report | AmqpAbsence) & Answer
type Query = { lists: string; limit: string; filter?: string; native?: string }

export const useReport = (query: Query): Reading<Found> =>
  useReading<Found>(
    () =>
      request<Found>(`/amqp?${new URLSearchParams(query)}`).catch((error: ApiError) => {
        if (error.reason !== 'no_right' || query.native !== undefined) throw error
        return readOwnLists(query)
      }),
    [query],
  )

type Declared = { vhost: string; name: string; durable: boolean; auto_delete: boolean }
type ApiQueue = Declared & { exclusive: boolean } & Record<'consumers' | 'messages' | 'messages_ready', number>
type ApiExchange = Declared & { type: string; internal: boolean; arguments: { 'alternate-exchange'?: string } }

const QUEUE_COLUMNS = 'vhost,name,durable,auto_delete,exclusive,consumers,messages,messages_ready'

/** Any other user of the management API gets from there the lists of what it may add and remove. */
async function readOwnLists({ limit, filter = '' }: Query): Promise<Report> {
  const vhosts = await manage<unknown[]>('GET', ['vhosts'], { query: { columns: 'name' } })
  const queues = await manage<ApiQueue[]>('GET', ['queues'], { query: { columns: QUEUE_COLUMNS } })
  const exchanges = await manage<ApiExchange[]>('GET', ['exchanges'])
  const bindings = (await manage<ApiBinding[]>('GET', ['bindings'])).filter(({ source }) => source !== '')
  const listOf = <Row extends { vhost: string }>(rows: Row[], textsOf: (row: Row) => string[]): AmqpList<Row> => {
    const found = rows.filter((row) =>
      [row.vhost, ...textsOf(row)].some((text) => text.toLowerCase().includes(filter.toLowerCase())),
    )
    return { total: found.length, items: found.slice(0, Number(limit)) }
  }
  const byName = ({ name }: { name: string }): string[] => [name]
  const isInMemory = (queue: ApiQueue): boolean => !queue.durable && queue.auto_delete
  const shared = queues.filter(({ exclusive }) => !exclusive)
  const bindingsByExchange = Map.groupBy(bindings, ({ vhost, source }) => `${vhost}\n${source}`)
  const exchangeOf = ({ arguments: given, ...row }: ApiExchange): AmqpExchange => ({
    ...row,
    alternate: given['alternate-exchange'] ?? null,
    bindings: bindingsByExchange.get(`${row.vhost}\n${row.name}`)?.length ?? 0,
  })
  const builtInLast = (a: Declared, b: Declared): number =>
    Number(a.name.startsWith('amq.')) - Number(b.name.startsWith('amq.'))
  return {
    state: 'active',
    vhosts: vhosts.length,
    replicated: listOf(
      shared.filter((queue) => !isInMemory(queue)),
      byName,
    ),
    queues: listOf(
      shared
        .filter(isInMemory)
        .map((row) => ({ ...row, ready: row.messages_ready, unacked: row.messages - row.messages_ready, owner: null })),
      byName,
    ),
    exchanges: listOf(
      exchanges
        .filter(({ name }) => name !== '')
        .sort(builtInLast)
        .map(exchangeOf),
      byName,
    ),
    bindings: listOf(bindings.map(bindingOf), (row) => [row.source, row.key, row.destination]),
  }
}

const bindingOf = (row: ApiBinding): AmqpBinding => ({
  ...row,
  key: row.routing_key,
  to: row.destination_type,
  arguments: JSON.stringify(row.arguments),
  native: null,
  stopped: false,
})
