/** The screen of `compasso top`. It fits 80 columns, and what is wrong comes first, so that a short terminal shows it. */

import { escapeControls } from '../../../platform/text/controls.ts'
import type { ProcessSummary, ServerSummary, Summary } from '../../../protocol/console/summary.ts'
import { OF_PROCESSES } from '../../../protocol/display/troubles.ts'
import { nameOf } from '../../terminal/diagnosis.ts'

const COLUMNS = 80

export function describeSummary(summary: Summary): string[] {
  const { view, coordinator, requests, failures, events, latency, services, servers } = summary
  const others = summary.others.filter(({ role }) => role !== 'client')
  const troubles = [...servers, ...others].flatMap(({ name, trouble }) =>
    trouble === null ? [] : [`! ${name} ${nameOf({ row: OF_PROCESSES[trouble] })}`],
  )
  const otherRows = columns([['process', ...LOAD_HEAD], ...others.map((process) => [process.name, ...loadOf(process)])])
  const connections = ['connections', ...others.map(connectionsOf)]
  return [
    ...(view === null
      ? []
      : [
          `view ${view.number}, members ${view.members}, quorum ${view.quorum}, coordinator ${coordinator ?? 'unknown'}`,
        ]),
    `${figure(requests)} requests/s, ${figure(failures)} failed/s, ${figure(events)} events/s`,
    latency === null
      ? 'no request was answered'
      : `answered within ${figure(latency.p50)} ms (p50), ${figure(latency.p99)} ms (p99)`,
    ...(troubles.length === 0 ? ['nobody is behind'] : troubles),
    '',
    ...columns([
      ['server', 'req/s', 'p50', 'p99', 'fsync', 'position', 'behind', ...LOAD_HEAD],
      ...servers.map(serverRow),
    ]),
    '',
    ...otherRows.map((row, index) => `${row}  ${connections[index]}`.trimEnd()),
    ...others.flatMap(listenerLines),
    ...(services.length === 0 ? [] : ['', busiest(services)]),
  ].map(escapeControls)
}

const serverRow = (server: ServerSummary): string[] => [
  server.name,
  ...[server.requests, server.latency?.p50, server.latency?.p99, server.fsync?.p99].map(figure),
  whole(server.position),
  whole(server.behind),
  ...loadOf(server),
]

const LOAD_HEAD = ['queue', 'cpu', 'MiB']

const loadOf = ({ queues, cpu, memoryBytes }: ProcessSummary): string[] => [
  percent(queues.length === 0 ? null : Math.max(...queues.map(({ length, limit }) => length / limit))),
  percent(cpu),
  whole(memoryBytes === null ? null : memoryBytes / 2 ** 20),
]

const connectionsOf = ({ connections }: ProcessSummary): string =>
  Object.entries(connections)
    .map(([kind, count]) => `${kind.replace('_', ' ')} ${whole(count)}`)
    .join(', ')

function listenerLines({ name, listener }: ProcessSummary): string[] {
  if (listener === undefined) return []
  if (listener.standing === 'standby') return [`${name} stands by`]
  const rates = (['published', 'delivered', 'acked'] as const).map((kind) => `${figure(listener[kind])} ${kind}/s`)
  return [`${name} is active: ${rates.join(', ')}`]
}

/** As many services as fit into a line. */
function busiest(services: Summary['services']): string {
  const line = `req/s: ${services.map(({ name, requests }) => `${name} ${figure(requests)}`).join(', ')}`
  return line.length > COLUMNS ? busiest(services.slice(0, -1)) : line
}

const whole = (number: number | null): string => (number === null ? '-' : Math.round(number).toLocaleString('en'))
const percent = (share: number | null): string => (share === null ? '-' : `${Math.round(share * 100)}%`)
const figure = (number: number | null = null): string => (number && number < 9.95 ? number.toFixed(1) : whole(number))

/** Columns have room for usual values, so that they do not move with every refresh. */
const LEAST_WIDTH = 5

/** Aligns names to the left and all other cells to the right. */
function columns(rows: readonly string[][]): string[] {
  const widths = rows[0]!.map((_, column) => Math.max(LEAST_WIDTH, ...rows.map((row) => row[column]!.length)))
  const align = (gap: string): string[] =>
    rows.map((row) =>
      row.map((cell, column) => (column === 0 ? cell.padEnd(widths[0]!) : cell.padStart(widths[column]!))).join(gap),
    )
  const roomy = align('  ')
  return roomy[0]!.length > COLUMNS ? align(' ') : roomy
}
