/** The everyday loads, and the rows that are made of them. */
import { UsageError } from '../options.ts'

export const QUEUE_TYPES = ['classic', 'quorum'] as const
export type QueueType = (typeof QUEUE_TYPES)[number]

export type Load = {
  title: string
  /** The title in README.pt-BR.md. */
  portuguese: string
  queues: number
  /** For each queue. It is also a native worker's concurrency. */
  prefetch: number
  bodies: 'usual' | 'long' | 'short'
  /** The most messages that are under way. */
  inFlight: number
  /** Messages per second, at random times. Without it, a message leaves whenever there is room. */
  rate?: number
  /** The queues are filled first, and only their drain is measured. */
  isBacklog?: true
  /** Only the warm-up sends messages. In the rounds, the consumers wait. */
  isIdle?: true
}

const USUAL = { prefetch: 32, bodies: 'usual', inFlight: 500 } as const

const steady = (queues: number, rate: number): Load => ({
  ...USUAL,
  title: `${queues} queues, ${rate.toLocaleString('en')} a second offered`,
  portuguese: `${queues} filas, oferta de ${rate.toLocaleString('pt-BR')} por segundo`,
  queues,
  rate,
  inFlight: rate,
})

const full = (queues: number): Load => ({
  ...USUAL,
  title: `${queues} queues, full load`,
  portuguese: `${queues} filas, carga máxima`,
  queues,
})

export const LOADS: Readonly<Record<string, Load>> = {
  'steady-200': steady(20, 200),
  'steady-1000': steady(200, 1000),
  'full-20q': full(20),
  'full-200q': full(200),
  'full-16k': {
    title: '16 KiB, one queue, full load',
    portuguese: '16 KiB, uma fila, carga máxima',
    queues: 1,
    prefetch: 500,
    bodies: 'long',
    inFlight: 500,
  },
  'backlog-50q': {
    ...USUAL,
    title: 'draining a backlog in 50 queues',
    portuguese: 'esvaziar 50 filas acumuladas',
    queues: 50,
    isBacklog: true,
  },
  idle: {
    ...USUAL,
    title: '20 waiting consumers, after full load',
    portuguese: '20 consumidores à espera, após carga máxima',
    queues: 20,
    isIdle: true,
  },
  short: {
    title: '100 bytes without headers, one queue, full load',
    portuguese: '100 bytes sem cabeçalhos, uma fila, carga máxima',
    queues: 1,
    prefetch: 1000,
    bodies: 'short',
    inFlight: 1000,
  },
}

/** The rows of docs/reference/performance.md. `idle` comes before the rows that leave hundreds of queues behind. */
export const PAGE_ROWS = [
  'steady-200',
  'steady-200:native',
  'idle',
  'steady-200:slow-disk',
  'full-20q',
  'full-20q:native',
  'steady-1000',
  'full-200q',
  'backlog-50q',
  'full-16k',
  'steady-200:3',
  'short:native:3',
  'full-20q:3',
  'full-16k:3',
]

/** The page shows these rows only if they were measured. It needs all others. */
export const OPTIONAL_ROWS = ['full-20q:native', 'full-200q', 'backlog-50q', 'full-20q:3', 'full-16k:3']

/** What a slow disk adds to each fsync, as a volume in a cloud does. */
export const SLOW_FSYNC_MS = 2

export type Row = { name: string; load: Load; isNative: boolean; hasSlowDisk: boolean; nodes: number }

export function rowOf(name: string): Row {
  const [, key = '', native, slow, three] = /^([\w-]+)(:native)?(:slow-disk)?(:3)?$/.exec(name) ?? []
  if (!Object.hasOwn(LOADS, key)) {
    const form = `LOAD[:native][:slow-disk][:3], with one of ${Object.keys(LOADS).join(', ')}`
    throw new UsageError(`there is no row ${JSON.stringify(name)}; a row is ${form}`)
  }
  const nodes = three === undefined ? 1 : 3
  return { name, load: LOADS[key]!, isNative: native !== undefined, hasSlowDisk: slow !== undefined, nodes }
}
