/** The tables of the listener's report. */
import type { ComponentChildren, VNode } from 'preact'
import type { AmqpClient, AmqpConsumer, AmqpList, AmqpListName, AmqpRows } from '../../../../protocol/console/amqp.ts'
import { linkToAmqpQueue, visibleName } from '../../queue-names.ts'
import { linkTo } from '../../route.ts'
import { Table } from '../../table.tsx'
import { ageOf, number, t } from '../../words.ts'
import type { ButtonOf } from './asking.tsx'
import { closingOf, exchangeDeletionOf, isBuiltIn, queueDeletionOf, unbindingOf } from './removals.ts'
import type { Report } from './report.ts'

type Column<Row> = [title: string, show: (row: Row) => ComponentChildren]
type Layout<Row> = { title: string; key(row: Row): unknown[]; columns: Column<Row>[] }

const notes = (...all: (string | false)[]): string => all.filter(Boolean).join(', ') || '–'
const queueLink = (name: string, native: string | null): ComponentChildren =>
  native === null ? visibleName(name) : <a href={linkTo('queues', native)}>{visibleName(name)}</a>

const clientOf = ({ id, name, product, user, address }: AmqpClient): VNode => (
  <>
    {name || product || id}
    <small class="faint">{`${user} · ${address}`}</small>
  </>
)

const oldestOf = ({ oldest, native, hung }: AmqpConsumer): ComponentChildren =>
  oldest === null ? (
    '–'
  ) : (
    <>
      {hung ? <b class="bad">{ageOf(oldest.ms)}</b> : ageOf(oldest.ms)}{' '}
      {oldest.job !== null && (
        <a href={linkTo('queues', native!, oldest.job)}>{`${t('job', 'tarefa')} ${oldest.job}`}</a>
      )}
    </>
  )

const tagOf = ({ kind, tag }: AmqpConsumer): string =>
  ({ consumer: tag, cancelled: `${tag} (${t('cancelled', 'cancelado')})`, get: '(basic.get)' })[kind]

const LAYOUTS: { [Name in AmqpListName]: (buttonOf: ButtonOf) => Layout<AmqpRows[Name]> } = {
  consumers: (buttonOf) => ({
    title: t('AMQP consumers', 'Consumidores AMQP'),
    key: (row) => [row.connection.id, row.channel, row.queue, row.kind, row.tag],
    columns: [
      [t('connection', 'conexão'), (row) => clientOf(row.connection)],
      [t('queue', 'fila'), (row) => queueLink(row.queue, row.native)],
      [t('unacked', 'sem ack'), (row) => (row.no_ack ? 'no_ack' : number(row.unacked))],
      [t('oldest unacked', 'mais antiga'), oldestOf],
      ['tag', tagOf],
      ['prefetch', (row) => (row.prefetch === 0 ? '–' : number(row.prefetch))],
      [t('action', 'ação'), (row) => buttonOf(closingOf(row.connection))],
    ],
  }),
  unroutable: () => ({
    title: t('Exchanges with unroutable messages', 'Exchanges com mensagens sem rota'),
    key: (row) => [row.exchange],
    columns: [
      ['exchange', (row) => visibleName(row.exchange) || t('(default)', '(padrão)')],
      [t('dropped', 'descartadas'), (row) => number(row.dropped)],
      [t('returned', 'devolvidas'), (row) => number(row.returned)],
      [t('last routing key', 'última chave'), (row) => visibleName(row.last_key)],
      [t('when', 'quando'), (row) => t(`${ageOf(row.last_ms)} ago`, `há ${ageOf(row.last_ms)}`)],
    ],
  }),
  connections: (buttonOf) => ({
    title: t('Connections', 'Conexões'),
    key: (row) => [row.id],
    columns: [
      [t('connection', 'conexão'), clientOf],
      ['id', (row) => row.id],
      [t('open for', 'aberta há'), (row) => ageOf(row.age_ms)],
      [t('channels', 'canais'), (row) => number(row.channels)],
      [t('consumers', 'consumidores'), (row) => number(row.consumers)],
      [t('unacked', 'sem ack'), (row) => number(row.unacked)],
      [t('action', 'ação'), (row) => buttonOf(closingOf(row))],
    ],
  }),
  replicated: (buttonOf) => ({
    title: t('Replicated queues', 'Filas replicadas'),
    key: (row) => [row.name],
    columns: [
      [t('queue', 'fila'), (row) => <a href={linkToAmqpQueue(row)}>{visibleName(row.name)}</a>],
      [t('consumers', 'consumidores'), (row) => number(row.consumers)],
      [t('action', 'ação'), (row) => buttonOf(queueDeletionOf(row, true))],
    ],
  }),
  queues: (buttonOf) => ({
    title: t('Queues in memory', 'Filas em memória'),
    key: (row) => [row.name],
    columns: [
      [t('queue', 'fila'), (row) => visibleName(row.name)],
      [t('ready', 'prontas'), (row) => number(row.ready)],
      [t('unacked', 'sem ack'), (row) => number(row.unacked)],
      [t('consumers', 'consumidores'), (row) => number(row.consumers)],
      [
        t('exclusive to', 'exclusiva de'),
        ({ owner }) => (owner === null ? '–' : <a href={`${linkTo('amqp')}?filter=${owner}`}>{owner}</a>),
      ],
      [t('action', 'ação'), (row) => (row.owner === null ? buttonOf(queueDeletionOf(row, false)) : '–')],
    ],
  }),
  bindings: (buttonOf) => ({
    title: 'Bindings',
    key: (row) => [row.source, row.to, row.destination, row.properties_key],
    columns: [
      ['exchange', (row) => visibleName(row.source)],
      [t('routing key', 'chave'), (row) => visibleName(row.key) || '–'],
      [
        t('to', 'para'),
        (row) =>
          row.to === 'queue' ? queueLink(row.destination, row.native) : `exchange ${visibleName(row.destination)}`,
      ],
      [
        t('notes', 'notas'),
        (row) =>
          notes(
            row.stopped && t('stopped for lack of rights', 'parado por falta de direitos'),
            row.arguments !== '{}' && row.arguments,
          ),
      ],
      [t('action', 'ação'), (row) => buttonOf(unbindingOf(row))],
    ],
  }),
  exchanges: (buttonOf) => ({
    title: 'Exchanges',
    key: (row) => [row.name],
    columns: [
      ['exchange', (row) => visibleName(row.name)],
      [t('type', 'tipo'), (row) => row.type],
      ['bindings', (row) => number(row.bindings)],
      [
        t('notes', 'notas'),
        (row) =>
          notes(
            row.durable && 'durable',
            row.auto_delete && 'auto-delete',
            row.internal && 'internal',
            row.alternate !== null && `alternate-exchange ${row.alternate}`,
          ),
      ],
      [t('action', 'ação'), (row) => (isBuiltIn(row) ? '–' : buttonOf(exchangeDeletionOf(row)))],
    ],
  }),
}
export const LIST_NAMES = Object.keys(LAYOUTS) as AmqpListName[]

/** `more` is the address of a longer list. */
type Props<Name> = { name: Name; report: Report; buttonOf: ButtonOf; more: string | null }

export function List<Name extends AmqpListName>({ name, report, buttonOf, more }: Props<Name>): VNode {
  const { total, items } = report[name] as AmqpList<AmqpRows[Name]>
  const { title, key, columns } = LAYOUTS[name](buttonOf)
  if (report.vhosts > 1) columns.splice(1, 0, ['vhost', (row) => row.vhost])
  const [first, ...others] = columns.map(([title, show]) => ({ title, show }))
  return (
    <section class={`amqp-${name}`}>
      <h2>
        {title} <span class="faint">{number(total)}</span>
      </h2>
      {total > 0 && (
        <Table
          look="queue-table"
          items={items}
          keyOf={(row) => JSON.stringify([row.vhost, key(row)])}
          name={first!}
          numbers={[]}
          texts={others}
        />
      )}
      {items.length < total && (
        <p class="lead">
          {t(
            `These are the first ${number(items.length)}. `,
            `Estas são as primeiras ${number(items.length)} linhas. `,
          )}
          {more === null ? (
            t('Use the filter to find others.', 'Use o filtro para achar outras.')
          ) : (
            <a href={more}>{t('Show more', 'Mostrar mais')}</a>
          )}
        </p>
      )}
    </section>
  )
}
