/** The words and units of the page Servers. A value that is not known is a dash. */

import type { Latency } from '../../../protocol/console/summary.ts'
import { inByteUnit } from '../../../protocol/display/files.ts'
import { OF_PROCESSES, type ProcessTrouble } from '../../../protocol/display/troubles.ts'
import { nameOf } from '../diagnosis.tsx'
import { duration, locale, number, t } from '../words.ts'

const orDash =
  <T>(show: (value: T) => string) =>
  (value: T | null): string =>
    value === null ? '–' : show(value)

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

export const whole = orDash<number>(number)
export const figure = orDash((value: number) => number(value, value > 0 && value < 9.95 ? 1 : 0))
export const percent = orDash((share: number) => `${number(share * 100)} %`)
export const latencies = orDash(({ p50, p99 }: Latency) => `${duration(p50)} · ${duration(p99)}`)

export const bytes = orDash((count: number) => {
  const { amount, unit } = inByteUnit(count)
  return `${amount.toLocaleString(locale())} ${unit}`
})

/** Limits of memory are powers of two. */
export const memory = orDash((count: number) => {
  const unit = Math.max(
    0,
    UNITS.findLastIndex((_, power) => count >= 1024 ** power),
  )
  return `${figure(count / 1024 ** unit)} ${UNITS[unit]}`
})

/** Completes a sentence that begins with the name of a process. */
export const troubleNamed = (trouble: ProcessTrouble): string => nameOf({ row: OF_PROCESSES[trouble] })

export function toneOf(trouble: ProcessTrouble | null): string {
  if (trouble === null) return 'good'
  return ['down', 'silent', 'disk_full', 'no_majority', 'cut_off', 'stalled'].includes(trouble) ? 'bad' : 'warn'
}

/** What the processes of a role are for. */
export function taskOf(role: string): string {
  const tasks: Record<string, string> = {
    ref: t('knows who is there', 'sabe quem está aí'),
    broker: t('shares out requests', 'distribui os pedidos'),
    proxy: t('tells the subscribers', 'avisa os assinantes'),
    console: t('serves this page', 'serve esta página'),
    amqp: t('talks to RabbitMQ', 'fala com o RabbitMQ'),
    listener: t('serves AMQP clients', 'atende clientes AMQP'),
  }
  return tasks[role] ?? ''
}

/** The name of a buffer, or of a kind of connection. One that only a newer process knows is shown as it is. */
export function labelNamed(label: string): string {
  const names: Record<string, string> = {
    requests: t('open requests', 'pedidos abertos'),
    request_bytes: t('size of open requests', 'tamanho dos pedidos abertos'),
    parked: t('parked requests', 'pedidos estacionados'),
    parked_bytes: t('size of parked requests', 'tamanho dos pedidos estacionados'),
    served_calls: t('open calls to RPC workers', 'chamadas abertas a workers RPC'),
    served_bytes: t('size of those calls', 'tamanho dessas chamadas'),
    served_polls: t('RPC workers’ open polls', 'consultas abertas de workers RPC'),
    unsent: t('requests without a server', 'pedidos sem servidor'),
    unordered: t('events to order', 'eventos a ordenar'),
    kept_bytes: t('events kept for resending', 'eventos guardados para reenvio'),
    log_bytes: t('events waiting for the log', 'eventos à espera do log'),
    clients: t('connected clients', 'clientes conectados'),
    workers: t('connected servers', 'servidores conectados'),
    publishers: t('publishers', 'publicadores'),
    subscribers: t('subscribers', 'assinantes'),
    streams: t('event streams', 'fluxos de eventos'),
    served: t('AMQP connections', 'conexões AMQP'),
    passed_on: t('connections passed on', 'conexões repassadas'),
    message_bytes: t('messages in memory', 'mensagens na memória'),
    socket_bytes: t('buffers of connections', 'buffers das conexões'),
    unacked_bytes: t('messages kept until their ack', 'mensagens guardadas até o ack'),
  }
  return names[label] ?? label
}
