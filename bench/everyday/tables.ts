/** The tables of docs/reference/performance.md and of both READMEs. */
import { table } from '../markdown.ts'
import { DEFAULTS } from './options.ts'
import {
  type Figure,
  isImageNode,
  OWN,
  peerOf,
  RABBITMQ,
  type Results,
  rounded,
  type Summary,
  summaryOf,
  timesBetter,
} from './results.ts'
import { OPTIONAL_ROWS, PAGE_ROWS, QUEUE_TYPES, type QueueType, type Row, rowOf, SLOW_FSYNC_MS } from './rows.ts'

/** A row has a line for each type of RabbitMQ's queues that took part. */
type Line = Row & { type: QueueType; own: Summary; peer: Summary }

const SIZING_ROWS = ['steady-200', 'steady-1000', 'full-20q', 'full-16k', 'steady-200:3']
/** The READMEs give this row beside the one with the best rate. */
const EVERYDAY_ROW = 'full-20q'
/** The systems that wait for their turn, and the kernel's writing, use fewer cores than this. */
const BUSY_CORES = 0.5

const WORDS = {
  en: {
    head: ['workload', 'nodes', 'times better than RabbitMQ'],
    native: 'native',
    slowDisk: `${SLOW_FSYNC_MS} ms more for each fsync`,
    perSecond: 'a second',
    kinds: ['everyday', 'best'],
    trial: '**These figures are from a short trial or a busy machine, and say little.**',
  },
  'pt-BR': {
    head: ['carga', 'nós', 'vezes melhor que o RabbitMQ'],
    native: 'nativo',
    slowDisk: `${SLOW_FSYNC_MS} ms a mais por fsync`,
    perSecond: 'por segundo',
    kinds: ['dia a dia', 'melhor caso'],
    trial: '**Estes números vêm de um ensaio curto ou de uma máquina ocupada, e dizem pouco.**',
  },
}
type Locale = keyof typeof WORDS

/** @returns the text for each mark of the pages */
export function everydayTables(results: Results): Record<string, string> {
  const rows = PAGE_ROWS.map((name) => linesOf(name, results))
  const loaded = rows.flat().filter(({ load }) => !load.isIdle)
  // On one node, these are the lines of classic queues, which are RabbitMQ's default.
  const lines = loaded.filter((line) => rows.some(([first]) => first === line))
  const allRounds = lines.flatMap(({ name }) => Object.values(results.everyday[name]!).flat())
  const isTrial = results.lengths.rounds < DEFAULTS.rounds || summaryOf(allRounds).otherCores > BUSY_CORES
  const warning = (locale: Locale): string => (isTrial ? `\n${WORDS[locale].trial}\n` : '')
  return {
    everyday: `${comparison(loaded, results)}\n${settingOf(results)}${warning('en')}`,
    idle: idle(
      rows.flat().filter(({ load }) => load.isIdle),
      results,
    ),
    sizing: sizing(lines.filter(({ name }) => SIZING_ROWS.includes(name))),
    speed: headlines(lines, results, 'en') + warning('en'),
    velocidade: headlines(lines, results, 'pt-BR') + warning('pt-BR'),
  }
}

function linesOf(name: string, { everyday }: Results): Line[] {
  const { [OWN]: own, ...others } = everyday[name] ?? {}
  const lines = QUEUE_TYPES.flatMap((type) => {
    const peer = others[peerOf(type)]
    return own && peer ? [{ ...rowOf(name), type, own: summaryOf(own), peer: summaryOf(peer) }] : []
  })
  if (lines.length > 0 || (OPTIONAL_ROWS.includes(name) && !(name in everyday))) return lines
  throw new Error(`the results do not compare ${name} with RabbitMQ; the page needs a run of that row`)
}

function titleOf({ load, isNative, hasSlowDisk }: Row, locale: Locale): string {
  const title = `${isNative ? WORDS[locale].native : 'AMQP'}: ${locale === 'en' ? load.title : load.portuguese}`
  return hasSlowDisk ? `${title}, ${WORDS[locale].slowDisk}` : title
}

const ratioOf = (figure: Figure, { own, peer }: Line, locale: Locale = 'en'): string =>
  `**${rounded(timesBetter(figure, own, peer), locale, 2)}**`

const headOf = ({ rabbitmq }: Results, locale: Locale): string[] =>
  WORDS[locale].head.toSpliced(2, 0, 'Compasso', `${RABBITMQ} ${rabbitmq}`)

function cellsOf(line: Line, locale: Locale): string[] {
  const { load, nodes, type, own, peer } = line
  const isSteady = load.rate !== undefined
  const figures = ({ perSecond, p50, p99 }: Summary): string => {
    const rate = `${rounded(perSecond, locale)} ${WORDS[locale].perSecond}`
    return isSteady ? `${rate}; p50 ${rounded(p50, locale)} ms, p99 ${rounded(p99, locale)} ms` : rate
  }
  const ratio = (figure: Figure): string => ratioOf(figure, line, locale)
  const ratios = isSteady ? `p50 ${ratio('p50')}, p99 ${ratio('p99')}` : ratio('perSecond')
  return [titleOf(line, locale), String(nodes), figures(own), `${type}: ${figures(peer)}`, ratios]
}

function comparison(lines: readonly Line[], results: Results): string {
  const cpu = ["µs of CPU for each message (RabbitMQ's)", 'times better in CPU time']
  const head = [...headOf(results, 'en'), ...cpu, 'KB read for each', 'compactions']
  const costsOf = (line: Line): string[] => [
    `${rounded(line.own.cpuUs)} (${rounded(line.peer.cpuUs)})`,
    ratioOf('cpuUs', line),
    rounded(line.own.readKB),
    String(line.own.compactions),
  ]
  return table(
    head,
    lines.map((line) => [...cellsOf(line, 'en'), ...costsOf(line)]),
  )
}

function idle(lines: readonly Line[], results: Results): string {
  const figures = ({ cpuMs, endMiB }: Summary): string => `${rounded(cpuMs)} ms of CPU a second; ${rounded(endMiB)} MiB`
  const cells = (line: Line): string[] => [
    titleOf(line, 'en'),
    String(line.nodes),
    figures(line.own),
    `${line.type}: ${figures(line.peer)}`,
    `CPU time ${ratioOf('cpuMs', line)}, memory ${ratioOf('endMiB', line)}`,
  ]
  return table(headOf(results, 'en'), lines.map(cells))
}

function settingOf({ machine, lengths: { rounds, seconds, backlog } }: Results): string {
  const count = rounds === 1 ? 'one round' : `${rounds} alternating rounds`
  const image = isImageNode(machine) ? '' : `, although the image has ${machine.imageNode}`
  return [
    `Each row has ${count}. A round lasts ${seconds} s, or drains ${backlog.toLocaleString('en')} messages.`,
    `Servers and clients share ${machine.cores} cores (${machine.cpu}).`,
    `The nodes run with the image's flags on Node.js ${machine.node}${image}.\n`,
  ].join('\n')
}

function sizing(lines: readonly Line[]): string {
  const head = ['workload', 'nodes', 'cores', 'peak memory, MiB']
  const needsOf = ({ nodes, own }: Line): string[] => [rounded(own.cores / nodes, 'en', 2), rounded(own.peakMiB)]
  return table(
    head,
    lines.map((line) => [titleOf(line, 'en'), String(line.nodes), ...needsOf(line)]),
  )
}

function headlines(lines: readonly Line[], results: Results, locale: Locale): string {
  const lead = ({ own, peer }: Line): number => timesBetter('perSecond', own, peer)
  const everyday = lines.find(({ name }) => name === EVERYDAY_ROW)!
  const best = lines.filter(({ load }) => load.rate === undefined).toSorted((a, b) => lead(b) - lead(a))[0]!
  const shown = [...new Set([everyday, best])].map((line, i) => [WORDS[locale].kinds[i]!, ...cellsOf(line, locale)])
  return table(['', ...headOf(results, locale)], shown)
}
