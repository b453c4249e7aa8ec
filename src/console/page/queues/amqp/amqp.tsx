/** The page AMQP. `#amqp/consumers` shows more of one list, and `#amqp/consumers/emails` only that of a queue. */

import { Fragment, type VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { AmqpAbsence, AmqpConsumer, AmqpReport } from '../../../../protocol/console/amqp.ts'
import { OF_CLUSTER } from '../../../../protocol/display/troubles.ts'
import { nameOf, Remedy } from '../../diagnosis.tsx'
import { Facts, Search } from '../../parts.tsx'
import { shownName } from '../../queue-names.ts'
import { Status } from '../../reading.tsx'
import { linkWithin, param, route, setParams } from '../../route.ts'
import { ageOf, number, t } from '../../words.ts'
import { Adding } from './adding.tsx'
import { useAsking } from './asking.tsx'
import { LIST_NAMES, List } from './lists.tsx'
import { clientNamed } from './removals.ts'
import { useReport } from './report.ts'

export function Amqp(): VNode {
  const [, chosen, native] = route.value
  const only = LIST_NAMES.find((name) => name === chosen)
  const [names, filter] = [only ? [only] : LIST_NAMES, param('filter')]
  const limit = only ? '500' : '10'
  const reading = useReport({ lists: names.join(), limit, filter: filter.trim(), ...(native && { native }) })
  // What was added may be what is removed, and the other way round. So each of the two outcomes ends the other.
  const [removals, setRemovals] = useState(0)
  const { buttonOf, dialogue, forgetOutcome } = useAsking(() => setRemovals((count) => count + 1))
  const { value } = reading
  const report = value?.state === 'active' ? value : null
  // The buttons stay while the lists are read for another filter.
  const canAdd = value === null ? reading.problem === null : report !== null
  const first = report?.consumers?.items[0]
  return (
    <div class="amqp">
      {only && <a href={linkWithin('amqp')}>‹ {t('All lists', 'Todas as listas')}</a>}
      <h1>{native ? `AMQP: ${shownName(native)}` : 'AMQP'}</h1>
      {canAdd && <Adding key={removals} kinds={['queue', 'exchange', 'binding']} onOpen={forgetOutcome} />}
      {value !== null && value.state !== 'active' ? (
        <p class="lead">{whyAbsent(value)}</p>
      ) : (
        <Search
          label={t('Filter by name, key or address', 'Filtrar por nome, chave ou endereço')}
          value={filter}
          onInput={(text) => setParams({ filter: text })}
        />
      )}
      <Status of={reading} />
      {first?.hung && <Hung consumer={first} />}
      {dialogue}
      {report !== null &&
        names
          .filter((name) => name in report)
          .map((name) => (
            <Fragment key={name}>
              <List name={name} report={report} buttonOf={buttonOf} more={only ? null : linkWithin('amqp', name)} />
              {name === 'unroutable' && <Dropped report={report as AmqpReport} />}
            </Fragment>
          ))}
    </div>
  )
}

function Hung({ consumer: { connection, queue, oldest } }: { consumer: AmqpConsumer }): VNode {
  const values = { client: clientNamed(connection), place: queue, time: ageOf(oldest!.ms), connection: connection.id }
  const diagnosis = { row: OF_CLUSTER.hung_consumer, values }
  return (
    <p class="notice bad">
      {nameOf(diagnosis)}. <Remedy of={diagnosis} />
    </p>
  )
}

const whyAbsent = ({ state }: AmqpAbsence): string =>
  ({
    none: t(
      'No AMQP listener was found. With AMQP_PORT=5672, the cluster serves programs for RabbitMQ; see docs/reference/amqp.md.',
      'Nenhum listener AMQP foi encontrado. Com AMQP_PORT=5672, o cluster atende programas para RabbitMQ; veja docs/reference/amqp.md.',
    ),
    inactive: t(
      'No active listener answers. The page Servers shows their state.',
      'Nenhum listener em serviço responde. A página Servidores mostra o estado deles.',
    ),
  })[state]

function Dropped({ report: { dropped, listener } }: { report: AmqpReport }): VNode {
  const reasons: Record<string, string> = {
    refused: t('refused', 'recusadas'),
    unroutable: t('unroutable', 'sem rota'),
    rejected: t('rejected', 'rejeitadas'),
    expired: t('expired', 'expiradas'),
    maxlen: 'x-max-length',
    delivery_limit: 'x-delivery-limit',
    dead_letter: t('lost dead letters', 'dead letters perdidas'),
    purged: t('purged', 'esvaziadas'),
    deleted: t('deleted with a queue', 'apagadas com a fila'),
  }
  return (
    <section>
      <h2>{t('Dropped messages', 'Mensagens descartadas')}</h2>
      <p class="lead">
        {t(
          `All counts begin with the start of the listener ${listener}.`,
          `As contagens começam no início do listener ${listener}.`,
        )}
      </p>
      <Facts
        look="queue-facts row"
        facts={Object.entries(dropped).map(([reason, count]) => [reasons[reason] ?? reason, number(count)])}
      />
    </section>
  )
}
