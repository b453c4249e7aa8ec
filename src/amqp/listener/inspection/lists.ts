/** Filters, sorts and cuts the rows for one report. */
import { z } from 'zod'
import type { AmqpClient, AmqpList, AmqpListName, AmqpReport, AmqpRows } from '../../../protocol/console/amqp.ts'
import { counts } from '../counts.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import { forEachInSlices } from '../slices.ts'
import { listUnroutable } from '../unroutable.ts'
import type { Vhost } from '../vhost.ts'
import type { Vhosts } from '../vhosts.ts'
import {
  bindingRows,
  type Clients,
  connectionRows,
  consumerRows,
  exchangeRows,
  memoryQueueRows,
  replicatedQueueRows,
} from './rows.ts'

type Kind<Row> = {
  rows(vhosts: Vhost[], clients: Clients): Iterable<Row>
  /** The texts that a filter searches. They also sort rows of the same weight. */
  texts(row: Row): string[]
  /** The heaviest row comes first. */
  weight(row: Row): number
}

const textsOf = ({ name, id, user, address }: AmqpClient): string[] => [name, id, user, address]

const KINDS: { [Name in AmqpListName]: Kind<AmqpRows[Name]> } = {
  connections: { rows: (_, clients) => connectionRows(clients), texts: textsOf, weight: ({ unacked }) => unacked },
  consumers: {
    rows: (_, clients) => consumerRows(clients),
    texts: ({ queue, tag, connection }) => [queue, tag, ...textsOf(connection)],
    // Consumers that keep up do not change places all the time.
    weight: ({ oldest }) => (oldest === null || oldest.ms < 1000 ? 0 : oldest.ms),
  },
  replicated: { rows: replicatedQueueRows, texts: ({ name }) => [name], weight: () => 0 },
  queues: {
    rows: memoryQueueRows,
    texts: ({ name, owner }) => [name, owner ?? ''],
    weight: (row) => row.ready + row.unacked,
  },
  exchanges: {
    rows: exchangeRows,
    texts: ({ name }) => [name],
    weight: (row) => row.bindings || -Number(row.name.startsWith('amq.')),
  },
  bindings: {
    rows: bindingRows,
    texts: (row) => [row.source, row.key, row.destination],
    weight: (row) => Number(row.stopped),
  },
  unroutable: { rows: listUnroutable, texts: (row) => [row.exchange, row.last_key], weight: (row) => row.dropped },
}
const NAMES = Object.keys(KINDS) as AmqpListName[]

export const REPORT_QUERY = z.strictObject({
  lists: z
    .string()
    .transform((text) => [...new Set(text.split(',').filter(Boolean))])
    .pipe(z.array(z.enum(NAMES)))
    .default(NAMES),
  limit: z.coerce.number().int().min(1).max(LISTENER_LIMITS.reportRows).default(100),
  filter: z.string().toLowerCase().default(''),
  vhost: z.string().optional(),
  native: z.string().optional(),
})
type Query = z.output<typeof REPORT_QUERY>

export async function reportOf(clients: Clients, { byName, common }: Vhosts, query: Query): Promise<AmqpReport> {
  const listOf = <Name extends AmqpListName>(name: Name): Promise<AmqpList<AmqpRows[Name]>> =>
    firstOf(KINDS[name].rows([...byName.values()], clients), KINDS[name], query)
  const lists: [AmqpListName, unknown][] = []
  for (const name of query.lists) lists.push([name, await listOf(name)])
  const open = common.choices.queuesIn(query.vhost)
  return {
    state: 'active',
    term: common.term.n,
    listener: common.options.name,
    vhosts: byName.size,
    dropped: { ...counts.dropped },
    ...(open.length > 0 && { open_choices: common.choices.list(open, query.limit) }),
    ...Object.fromEntries(lists),
  }
}

type Ranked<Row> = { row: Row; weight: number; text: string }

const compare = (a: Ranked<unknown>, b: Ranked<unknown>): number =>
  b.weight - a.weight || (a.text < b.text ? -1 : Number(a.text > b.text))

/** It holds at most twice the limit, however many rows there are. */
async function firstOf<Row extends { vhost: string; native?: string | null }>(
  rows: Iterable<Row>,
  kind: Kind<Row>,
  { limit, filter, vhost, native }: Query,
): Promise<AmqpList<Row>> {
  const first: Ranked<Row>[] = []
  const cut = (): unknown => first.sort(compare).splice(limit)
  let total = 0
  await forEachInSlices(rows, (row) => {
    if ((vhost !== undefined && row.vhost !== vhost) || (native !== undefined && row.native !== native)) return
    const text = `${row.vhost}\n${kind.texts(row).join('\n')}`
    if (filter !== '' && !text.toLowerCase().includes(filter)) return
    total++
    if (first.push({ row, weight: kind.weight(row), text }) === 2 * limit) cut()
  })
  cut()
  return { total, items: first.map(({ row }) => row) }
}
