/** The tables of `compasso amqp`. */
import type { AmqpClient, AmqpList, AmqpListName, AmqpReport, AmqpRows } from '../../../protocol/console/amqp.ts'
import { print, printTable, say } from '../../terminal/output.ts'
import { spanOf } from '../queues/troubles.ts'

type Layout<Row> = { what: string; head: string[]; cells(row: Row): (string | number)[] }

const notes = (...all: (string | false)[]): string => all.filter(Boolean).join(', ')

export const describeClient = ({ id, name, user, address }: AmqpClient): string =>
  `${name || id} (${user} at ${address})`

/** `compasso queues` lists the replicated queues. */
export type PrintedList = Exclude<AmqpListName, 'replicated'>

const LAYOUTS: { [Name in PrintedList]: Layout<AmqpRows[Name]> } = {
  connections: {
    what: 'connections',
    head: ['id', 'name', 'user', 'address', 'age', 'channels', 'consumers', 'unacked'],
    cells: (row) => [
      row.id,
      row.name || row.product,
      row.user,
      row.address,
      spanOf(row.age_ms),
      row.channels,
      row.consumers,
      row.unacked,
    ],
  },
  consumers: {
    what: 'consumers',
    head: ['connection', 'name', 'queue', 'tag', 'prefetch', 'unacked', 'oldest'],
    cells: ({ queue, kind, tag, prefetch, unacked, oldest, connection }) => [
      connection.id,
      connection.name || connection.address,
      queue,
      { consumer: tag, cancelled: `${tag} (cancelled)`, get: '(basic.get)' }[kind],
      prefetch,
      unacked,
      oldest === null ? '' : notes(spanOf(oldest.ms), oldest.job !== null && `job ${oldest.job}`),
    ],
  },
  queues: {
    what: 'queues in memory',
    head: ['queue', 'ready', 'unacked', 'consumers', 'exclusive to'],
    cells: (row) => [row.name, row.ready, row.unacked, row.consumers, row.owner ?? ''],
  },
  exchanges: {
    what: 'exchanges',
    head: ['exchange', 'type', 'bindings', 'notes'],
    cells: (row) => [
      row.name,
      row.type,
      row.bindings,
      notes(
        row.durable && 'durable',
        row.auto_delete && 'auto-delete',
        row.internal && 'internal',
        row.alternate !== null && `alternate ${row.alternate}`,
      ),
    ],
  },
  bindings: {
    what: 'bindings',
    head: ['exchange', 'key', 'to', 'notes'],
    cells: (row) => [
      row.source,
      row.key,
      `${row.to} ${row.destination}`,
      notes(row.stopped && 'stopped for lack of rights', row.arguments !== '{}' && row.arguments),
    ],
  },
  unroutable: {
    what: 'exchanges with unroutable messages',
    head: ['unroutable at', 'dropped', 'returned', 'last key', 'when'],
    cells: (row) => [
      row.exchange || '(default)',
      row.dropped,
      row.returned,
      row.last_key,
      `${spanOf(row.last_ms)} ago`,
    ],
  },
}

export function printList<Name extends PrintedList>(name: Name, report: AmqpReport): void {
  const [{ total, items }, { what, head, cells }] = [report[name] as AmqpList<AmqpRows[Name]>, LAYOUTS[name]]
  if (name === 'unroutable') {
    printTable(['reason', 'dropped'], Object.entries(report.dropped))
    print('')
  }
  if (total === 0) say(`found no ${what}`)
  else if (report.vhosts === 1) printTable(head, items.map(cells))
  else
    printTable(
      ['vhost', ...head],
      items.map((row) => [row.vhost, ...cells(row)]),
    )
  if (items.length < total) say(`these are ${items.length} of ${total} ${what} — use --filter or --limit`)
}
