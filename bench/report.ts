/** The results of a run: one row for each work and system. */
import { OUTAGE_LIMIT_MS } from './failover.ts'
import { type Sample, unitOf } from './rounds.ts'
import { type Spread, spreadOf, sum } from './statistics.ts'
import { forgets, type Unit, type Work } from './works.ts'

/** The conditions of a measurement. */
export type Setting = {
  servers: number
  /** Events that existed before the measurement, in millions. */
  history: number
  /** Length of a message, bytes. */
  bytes: number
}

export type Row = Setting & {
  work: string
  title: string
  system: string
  unit: Unit
  value: Spread
  /** How many times better the first system is than this one, compared round by round, if that can be said. */
  ratio?: Spread
  /** With `--nodes`, the nodes are the first system, and this is the same for the separate processes. */
  separateRatio?: Spread
  rounds: Sample[]
  /** What Compasso does without this work's queue or cuts, and this row's figure as a multiple of that, round by round. */
  base?: { name: string; value: Spread; multiple: Spread }
  /** With retention: the figure after each multiple of the limit was written, and its peak meanwhile. */
  multiples?: { after: number; peak: number }[]
  /** What a reader must know to understand the figure. */
  note?: string
}

/** If other processes used more cores than this, the report mentions it. */
const NOISE = 0.2
/** If subscribers received less than this share of the publications, they did not keep up. */
const HEARD = 0.95
const NO_ANSWER = `no answer within ${OUTAGE_LIMIT_MS / 1000} s`

/** Whether the rounds' ratios differ by more than a fifth. */
const isUnsteady = (ratio: Spread | undefined): boolean => ratio !== undefined && ratio.high > 1.2 * ratio.low

export const nameWithPrefetch = (peer: string, prefetch: number): string => `${peer}, prefetch ${prefetch}`

const isUnanswered = ({ outage }: Sample): boolean => outage?.firstMs === null

/** Whether the median is no measured time, because too many outages did not end. */
const hasNoMedian = ({ rounds }: Row): boolean => rounds.filter(isUnanswered).length * 2 >= rounds.length

/** @param samples the samples of each system; all systems are compared with the first one */
export function rowsOf(
  key: string,
  work: Work,
  setting: Setting,
  systems: readonly string[],
  samples: readonly Sample[][],
): Row[] {
  const unit = unitOf(work)
  return systems.map((system, index) => {
    const rounds = samples[index]!
    const ratio = index > 0 && ratioOf(samples[0]!, rounds, unit)
    const separateRatio = index > 1 && systems[0] === 'nodes' && ratioOf(samples[1]!, rounds, unit)
    const value = spreadOf(rounds.map((sample) => sample.value))
    const row = { work: key, title: work.title, ...setting, system, unit, value, rounds }
    return { ...row, ...(ratio && { ratio }), ...(separateRatio && { separateRatio }) }
  })
}

/** How many times better `own` is, round by round; null if that cannot be said. */
function ratioOf(own: readonly Sample[], other: readonly Sample[], unit: Unit): Spread | null {
  if (unit === 'views' || [...own, ...other].some(isUnanswered)) return null
  const [above, below] = unit === 'per second' ? [own, other] : [other, own]
  return spreadOf(above.map(({ value }, round) => value / below[round]!.value))
}

export function withBase(row: Row, name: string, samples: readonly Sample[]): Row {
  const value = spreadOf(samples.map((sample) => sample.value))
  const multiple = spreadOf(row.rounds.map((sample, round) => sample.value / samples[round]!.value))
  return { ...row, base: { name, value, multiple } }
}

/** With queues, these are compared by their difference, because most of the figure is the same in any cluster. */
const SUBTRACTED: readonly Unit[] = ['MB', 's', '% of a core']

function againstBase({ work, value, unit, base }: Row): string {
  if (forgets(work) || !SUBTRACTED.includes(unit)) return `× ${base!.multiple.median.toFixed(2)}`
  const more = value.median - base!.value.median
  const amount = figure(Math.abs(more), unit)
  return Number(amount) === 0 ? 'the same' : `${amount} ${unit} ${more < 0 ? 'less' : 'more'}`
}

/** The doubled outputs of a pipeline in all rounds; undefined for other works. */
export const doubledIn = ({ rounds }: Row): number | undefined => rounds.at(-1)?.load?.doubled

/** The report's lines about one work. */
export function describe(rows: readonly Row[]): string {
  const width = Math.max(...rows.map(({ system }) => system.length))
  const lines = rows.map((row) => {
    const { system, unit, value, ratio, separateRatio } = row
    const spread = `(${figure(value.low, unit)} to ${figure(value.high, unit)})`
    const result = hasNoMedian(row)
      ? NO_ANSWER
      : `${figure(value.median, unit)} ${unit}  ${spread}${describeRatios(row)}`
    const details = [
      ...([ratio, separateRatio].some(isUnsteady)
        ? ['unsteady: the ratios differ by more than a fifth; longer rounds may help']
        : []),
      ...describeQueues(row),
      ...describeRetention(row),
      ...describeLoad(row),
      ...describeFailover(row),
    ].map((line) => `\n  ${' '.repeat(width)}  ${line}`)
    return `  ${system.padEnd(width)}  ${result}${details.join('')}`
  })
  return [rows[0]!.title, ...lines].join('\n')
}

/** Names each product once, also if it was measured in two configurations. */
export const describeVersions = (versions: Readonly<Record<string, string>>): string =>
  [...new Set(Object.entries(versions).map(([name, version]) => `${name.split(' ')[0]} ${version}`))].join(', ')

export const describeSample = (sample: Sample, unit: Unit): string =>
  isUnanswered(sample) ? NO_ANSWER : `${figure(sample.value, unit)} ${unit}`

function describeRatios({ ratio, separateRatio }: Row): string {
  const one = (label: string, spread: Spread | undefined): string =>
    spread ? `  ${label}× ${spread.median.toFixed(2)} (${spread.low.toFixed(2)} to ${spread.high.toFixed(2)})` : ''
  return separateRatio === undefined ? one('', ratio) : one('nodes ', ratio) + one('this ', separateRatio)
}

function describeQueues(row: Row): string[] {
  const { base, unit } = row
  if (base !== undefined)
    return [`against ${base.name} (${figure(base.value.median, unit)} ${unit}): ${againstBase(row)}`]
  return doubledIn(row) === undefined ? [] : [`doubled outputs: ${doubledIn(row)}`]
}

function describeRetention({ multiples, note, unit }: Row): string[] {
  const list = (kind: 'after' | 'peak'): string => multiples!.map((one) => figure(one[kind], unit)).join(', ')
  const lines = multiples === undefined ? [] : [`after each multiple: ${list('after')}`, `peaks: ${list('peak')}`]
  return note === undefined ? lines : [...lines, note]
}

function describeFailover({ rounds, unit }: Row): string[] {
  if (unit === 'views') return [`${sum(rounds.map(({ value }) => value))} in all rounds together`]
  const unanswered = rounds.filter(isUnanswered).length
  if (unanswered > 0) return [`${unanswered} of ${rounds.length} tries had no answer`]
  const all = rounds.flatMap(({ outage }) => outage?.allMs ?? [])
  if (all.length < rounds.length) return []
  return [`all writes that were under way by then: ${figure(spreadOf(all).median, unit)} ${unit}`]
}

function describeLoad({ rounds, unit }: Row): string[] {
  const loads = rounds.flatMap(({ load }) => load ?? [])
  if (loads.length === 0) return []
  const median = (of: (load: (typeof loads)[number]) => number): number => spreadOf(loads.map(of)).median
  const cores = Object.keys(loads[0]!.cpu).map((name) => `${name} ${median(({ cpu }) => cpu[name] ?? 0).toFixed(2)}`)
  const each = median(({ cpu, perSecond }) => (sum(Object.values(cpu)) / perSecond) * 1e6)
  const latency = `p50 ${figure(
    median(({ p50 }) => p50),
    'ms',
  )}, p99 ${figure(
    median(({ p99 }) => p99),
    'ms',
  )} ms`
  const rate = `${figure(
    median(({ perSecond }) => perSecond),
    'per second',
  )} per second`
  const lines = [`${unit === 'ms' ? rate : latency}; ${each.toFixed(1)} µs of CPU each; cores: ${cores.join(', ')}`]
  const heard = median(({ heardPerSecond, perSecond }) => (heardPerSecond ?? perSecond) / perSecond)
  if (heard < HEARD) lines.push(`by the end, subscribers had received ${(heard * 100).toFixed(0)} % of the messages`)
  const others = median((load) => load.others)
  if (others > NOISE) lines.push(`noisy: other programs on this machine used ${others.toFixed(1)} cores`)
  const failed = sum(loads.map((load) => load.failed))
  if (failed > 0) lines.push(`${failed} FAILED: ${loads.find(({ error }) => error !== undefined)?.error}`)
  return lines
}

export function figure(value: number, unit: Unit): string {
  if (unit === 'per second' || (unit === 'ms' && value >= 100)) return Math.round(value).toLocaleString('en')
  if (unit === 'views' || unit === 'events') return String(value)
  return value.toFixed(unit === 'MB' ? 0 : unit === 'ms' ? 2 : 1)
}
