/** The results of a run, their summary, and their form on a terminal. */
import { spreadOf, sum } from '../statistics.ts'
import type { Lengths } from './options.ts'
import { type QueueType, rowOf } from './rows.ts'
import type { Carried } from './traffic.ts'

export const OWN = 'this'
export const RABBITMQ = 'RabbitMQ'

/** The name of RabbitMQ with queues of this type. */
export const peerOf = (type: QueueType): string => `${RABBITMQ} ${type}`

/** The costs are those of all nodes together, but the memory is that of the largest. */
export type Round = Carried & {
  cpuSeconds: number
  readBytes: number
  compactions: number
  peakMiB: number
  /** At the round's end. */
  endMiB: number
  /** What neither the system nor its load has used. */
  otherCores: number
}

/** By the names of the systems. One that has failed is left out. */
export type RowRounds = Record<string, Round[]>

export type Results = {
  machine: { cores: number; cpu: string; node: string; imageNode: string }
  rabbitmq: string | null
  lengths: Lengths
  failed: string[]
  /** By the names of the rows. */
  everyday: Record<string, RowRounds>
}

/** Joins the runs of different rows. If two have the same row, the later one counts. */
export function joinResults(runs: readonly Results[]): Results {
  const settingOf = ({ machine, rabbitmq, lengths }: Results): string =>
    JSON.stringify({ ...machine, rabbitmq, ...lengths, warmUpSeconds: undefined })
  const settings = [...new Set(runs.map(settingOf))]
  if (settings.length > 1) throw new Error(`the runs differ in their settings: ${settings.join(' and ')}`)
  return {
    ...runs[0]!,
    failed: runs.flatMap(({ failed }) => failed),
    everyday: Object.assign({}, ...runs.map(({ everyday }) => everyday)),
  }
}

export type Summary = ReturnType<typeof summaryOf>
export type Figure = 'perSecond' | 'p50' | 'p99' | 'medianCpuUs' | 'cpuUs' | 'medianCpuMs' | 'cpuMs' | 'endMiB'

/** Rates and latencies are medians. Costs are means for each message, because a median would hide a compaction. */
export function summaryOf(rounds: readonly Round[]) {
  const median = (figure: (round: Round) => number): number => spreadOf(rounds.map(figure)).median
  const total = (key: keyof Round): number => sum(rounds.map((round) => round[key]))
  return {
    perSecond: median(({ messages, seconds }) => messages / seconds),
    p50: median(({ p50 }) => p50),
    p99: median(({ p99 }) => p99),
    medianCpuUs: median(({ cpuSeconds, messages }) => (1e6 * cpuSeconds) / messages),
    cpuUs: (1e6 * total('cpuSeconds')) / total('messages'),
    readKB: total('readBytes') / total('messages') / 1000,
    // These two are for each second, and describe an idle system.
    medianCpuMs: median(({ cpuSeconds, seconds }) => (1000 * cpuSeconds) / seconds),
    cpuMs: (1000 * total('cpuSeconds')) / total('seconds'),
    cores: total('cpuSeconds') / total('seconds'),
    compactions: total('compactions'),
    peakMiB: Math.max(...rounds.map(({ peakMiB }) => peakMiB)),
    endMiB: median(({ endMiB }) => endMiB),
    otherCores: median(({ otherCores }) => otherCores),
  }
}

export const timesBetter = (figure: Figure, own: Summary, other: Summary): number =>
  figure === 'perSecond' ? own[figure] / other[figure] : other[figure] / own[figure]

export const rounded = (value: number, locale = 'en', digits = 3): string =>
  value.toLocaleString(locale, { maximumSignificantDigits: digits })

export const isImageNode = ({ node, imageNode }: Results['machine']): boolean =>
  Number.parseInt(node, 10) === Number.parseInt(imageNode, 10)

const LABELS = {
  perSecond: 'a second',
  p50: 'p50 ms',
  p99: 'p99 ms',
  medianCpuUs: 'median CPU µs',
  cpuUs: 'mean CPU µs',
  readKB: 'KB read',
  medianCpuMs: 'median CPU ms a second',
  cpuMs: 'mean CPU ms a second',
  endMiB: 'MiB',
  peakMiB: 'peak MiB',
  compactions: 'compactions',
  otherCores: 'other cores',
}

const IDLE_FIGURES: readonly Figure[] = ['medianCpuMs', 'cpuMs', 'endMiB']

/** A native row is also compared with this version's AMQP row, if that has been measured. */
export function describe(name: string, rows: Results['everyday']): string {
  const { load, isNative } = rowOf(name)
  const systems = rows[name]!
  const isShown = (key: string): boolean =>
    IDLE_FIGURES.includes(key as Figure) === (load.isIdle ?? false) && !(load.isBacklog && ['p50', 'p99'].includes(key))
  const keys = (Object.keys(LABELS) as (keyof typeof LABELS)[]).filter(isShown)
  const width = Math.max(0, ...Object.keys(systems).map((system) => system.length))
  const line = (first: string, cell: (key: keyof typeof LABELS) => string): string =>
    `  ${first.padEnd(width)}${keys.map((key) => cell(key).padStart(LABELS[key].length + 2)).join('')}`
  const lines = Object.entries(systems).map(([system, rounds]) =>
    line(system, (key) => rounded(summaryOf(rounds)[key])),
  )
  const { [OWN]: own, ...others } = systems
  const overAmqp = isNative ? rows[name.replace(':native', '')]?.[OWN] : undefined
  if (overAmqp !== undefined) others[`${OWN} over AMQP`] = overAmqp
  const speeds: Figure[] = load.rate === undefined ? ['perSecond'] : ['p50', 'p99']
  const figures = load.isIdle ? IDLE_FIGURES : (['medianCpuUs', 'cpuUs', ...speeds] as const)
  for (const [system, rounds] of own === undefined ? [] : Object.entries(others)) {
    const ratios = figures.map((figure) => describeRatio(figure, own!, rounds))
    lines.push(`  times better than ${system}: ${ratios.join('; ')}`)
  }
  return [`${name}: ${load.title}`, line('', (key) => LABELS[key]), ...lines].join('\n')
}

function describeRatio(figure: Figure, own: readonly Round[], other: readonly Round[]): string {
  const { low, high } = spreadOf(own.map((round, i) => timesBetter(figure, summaryOf([round]), summaryOf([other[i]!]))))
  const ratio = timesBetter(figure, summaryOf(own), summaryOf(other))
  return `${LABELS[figure]} ${ratio.toFixed(2)} (${low.toFixed(2)}–${high.toFixed(2)})`
}
