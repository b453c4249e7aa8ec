/** What the page AMQP can remove, and what each question says about the loss. */
import type { AmqpBinding, AmqpClient, AmqpExchange, AmqpName } from '../../../../protocol/console/amqp.ts'
import { ApiError, request } from '../../api.ts'
import { visibleName } from '../../queue-names.ts'
import { number, t } from '../../words.ts'
import { readQueues } from '../list.ts'
import { OPEN_STATES } from '../words.ts'
import { manage } from './manage.ts'

export type Plan = { question: { title: string; text: string }; run(): Promise<unknown>; success: string }

/** `subject` completes the label for a screen reader. `plan` reads what would be lost, and may throw an `ApiError`. */
export type Removal = { label: string; subject: string; plan(): Plan | Promise<Plan> }

export const clientNamed = ({ name, address }: AmqpClient): string => name || address

const counted = (count: number, one: string, many: string): string => `${number(count)} ${count === 1 ? one : many}`
const messagesNamed = (count: number): string => counted(count, t('message', 'mensagem'), t('messages', 'mensagens'))
const deleted = (name: string): string => t(`Deleted: ${name}.`, `Apagada: ${name}.`)

export const closingOf = (client: AmqpClient): Removal => ({
  label: t('Close connection', 'Fechar conexão'),
  subject: clientNamed(client),
  plan: () => ({
    question: {
      title: t(`Close the connection ${clientNamed(client)}?`, `Fechar a conexão ${clientNamed(client)}?`),
      text: t(
        `All unacked messages of ${client.user} at ${client.address} are requeued. Its exclusive queues are deleted with their messages, and so are auto-delete queues without another consumer. The client may connect again.`,
        `Todas as mensagens sem ack de ${client.user} em ${client.address} voltam à fila. Suas filas exclusivas são apagadas com as mensagens, assim como as filas auto-delete sem outro consumidor. O cliente pode se conectar de novo.`,
      ),
    },
    run: () =>
      request('/amqp/close', { id: client.id }).catch((error: ApiError) => {
        if (error.code !== 'http_404') throw error
        throw new ApiError(error.code, t('That connection has already ended.', 'Essa conexão já terminou.'))
      }),
    success: t(`Closed: ${clientNamed(client)}.`, `Conexão fechada: ${clientNamed(client)}.`),
  }),
})

/** The open jobs of a replicated queue, with the delayed and dead ones, which AMQP does not count. */
async function countJobs({ vhost, name }: AmqpName): Promise<number> {
  const { totals } = await readQueues({ queue: name, vhost })
  return OPEN_STATES.reduce((sum, state) => sum + totals[state], 0)
}

async function measure(queue: AmqpName, isReplicated: boolean): Promise<{ messages: number; consumers: number }> {
  const found = await manage<{ messages: number; consumers: number }>('GET', ['queues', queue.vhost, queue.name])
  // A user may have the permission to delete a queue without that to read it.
  const jobs = isReplicated ? await countJobs(queue).catch(unlessRefused) : 0
  return { ...found, messages: Math.max(found.messages, jobs) }
}

function unlessRefused(error: ApiError): number {
  if (['http_400', 'http_403', 'http_404'].includes(error.code)) return 0
  throw error
}

export function queueDeletionOf(queue: AmqpName, isReplicated: boolean): Removal {
  const name = visibleName(queue.name)
  const path = ['queues', queue.vhost, queue.name]
  const deleteIfEmpty = async (): Promise<unknown> => {
    // The listener's own condition ignores the messages that a consumer or a worker has.
    if ((await measure(queue, isReplicated)).messages === 0)
      return manage('DELETE', path, { query: { 'if-empty': 'true' } })
    throw new ApiError(
      'stale',
      t(`the queue ${name} is not empty, so it stays`, `a fila ${name} não está vazia, e fica`),
    )
  }
  const plan = async (): Promise<Plan> => {
    const { messages, consumers } = await measure(queue, isReplicated)
    const loss =
      messages === 0
        ? t('It has no messages.', 'Ela não tem mensagens.')
        : t(
            `This loses ${messagesNamed(messages)}, and any that follow.`,
            `Isto perde ${messagesNamed(messages)}, e as que ainda chegarem.`,
          )
    const lost = counted(consumers, t('consumer', 'consumidor'), t('consumers', 'consumidores'))
    const cancelled = consumers === 0 ? '' : t(` It cancels ${lost}.`, ` Isto cancela ${lost}.`)
    const rest = t('Its bindings go with it. It cannot be undone.', 'Seus bindings vão junto. Não há como desfazer.')
    return {
      question: {
        title: t(`Delete the queue ${name}?`, `Apagar a fila ${name}?`),
        text: `${loss}${cancelled} ${rest}`,
      },
      run: messages === 0 ? deleteIfEmpty : () => manage('DELETE', path),
      success: deleted(name),
    }
  }
  return { label: t('Delete', 'Apagar'), subject: t(`the queue ${name}`, `a fila ${name}`), plan }
}

/** The listener keeps these exchanges. */
export const isBuiltIn = ({ vhost, name }: AmqpName): boolean =>
  name.startsWith('amq.') || (vhost === '/' && name === 'compasso.events')

/** All delayed exchanges of a virtual host keep their waiting messages in one queue, so the count is an upper bound. */
async function lossOfDelayed(vhost: string, type: string): Promise<string> {
  const waiting =
    type === 'x-delayed-message' ? await countJobs({ vhost, name: 'amq.delayed' }).catch(unlessRefused) : 0
  if (waiting === 0) return ''
  return t(
    ` Delayed messages without a route are dropped when they are due: at most ${messagesNamed(waiting)}.`,
    ` Mensagens adiadas sem rota são descartadas quando vencem: no máximo ${messagesNamed(waiting)}.`,
  )
}

export function exchangeDeletionOf(exchange: AmqpExchange): Removal {
  const [name, bindings] = [visibleName(exchange.name), counted(exchange.bindings, 'binding', 'bindings')]
  return {
    label: t('Delete', 'Apagar'),
    subject: t(`the exchange ${name}`, `a exchange ${name}`),
    plan: async () => ({
      question: {
        title: t(`Delete the exchange ${name}?`, `Apagar a exchange ${name}?`),
        text:
          t(
            `This also removes ${bindings} from it, and refuses whoever publishes to it. The queues keep their messages.`,
            `Isto também remove ${bindings} dela, e recusa quem publicar nela. As filas mantêm suas mensagens.`,
          ) + (await lossOfDelayed(exchange.vhost, exchange.type)),
      },
      run: () => manage('DELETE', ['exchanges', exchange.vhost, exchange.name]),
      success: deleted(name),
    }),
  }
}

export function unbindingOf({ vhost, source, key, to, destination, properties_key: id }: AmqpBinding): Removal {
  const subject = `${visibleName(destination)} ${t('from', 'de')} ${visibleName(source)}`
  const run = (): Promise<unknown> =>
    manage('DELETE', ['bindings', vhost, 'e', source, to[0]!, destination, id]).catch((error: ApiError) => {
      if (error.code !== 'http_404') throw error
      throw new ApiError(error.code, t('That binding is already gone.', 'Esse binding já foi removido.'))
    })
  const plan = async (): Promise<Plan> => {
    const exchange = await manage<{ type: string; auto_delete: boolean }>('GET', ['exchanges', vhost, source])
    const effect = t(
      `The binding with the key “${key}” routes no further messages. Those that are in a queue stay there.`,
      `O binding com a chave “${key}” deixa de rotear mensagens. As que estão em uma fila continuam lá.`,
    )
    const ending = exchange.auto_delete
      ? t(' The exchange goes with its last binding.', ' A exchange é apagada com seu último binding.')
      : ''
    return {
      question: {
        title: t(`Unbind ${subject}?`, `Desligar ${subject}?`),
        text: effect + ending + (await lossOfDelayed(vhost, exchange.type)),
      },
      run,
      success: t(`Unbound: ${subject}.`, `Desligada: ${subject}.`),
    }
  }
  return { label: t('Unbind', 'Desligar'), subject, plan }
}
