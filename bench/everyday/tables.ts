/** The tables of docs/reference/performance.md and of both READMEs. All come from one run. */
import { table } from '../markdown.ts'
import { DEFAULTS } from './options.ts'
import { isImageNode, OWN, RABBITMQ, type Results, rounded, type Summary, summaryOf, timesBetter } from './results.ts'
import { PAGE_ROWS, type Row, rowOf } from './rows.ts'

type Line = Row & { own: Summary; peer: Summary }

const SIZING_ROWS = ['steady-200', 'steady-1000', 'full-20q', 'full-16k', 'steady-200:3']
/** The READMEs give this row beside the one with the best rate. */
const EVERYDAY_ROW = 'full-20q'
/** The systems that wait for their turn, and the kernel's writing, use fewer cores than this. */
const BUSY_CORES = 0.5

const WORDS = {
  en: {
    head: ['workload', 'nodes', 'times better than RabbitMQ'],
    native: 'native',
    perSecond: 'a second',
    kinds: ['everyday', 'best'],
    trial: '**These figures are from a short trial or a busy machine, and say little.**',
  },
  'pt-BR': {
    head: ['carga', 'nós', 'vezes melhor que o RabbitMQ'],
    native: 'nativo',
    perSecond: 'por segundo',
    kinds: ['dia a dia', 'melhor caso'],
    trial: '**Estes números vêm de um ensaio curto ou de uma máquina ocupada, e dizem pouco.**',
  },
}
type Locale = keyof typeof WORDS

/** @returns the text for each mark of the pages */
export function everydayTables(results: Results): Record<string, string> {
  const lines = PAGE_ROWS.map((name): Line => {
    const { [OWN]: own, [RABBITMQ]: peer } = results.everyday[name] ?? {}
    if (own === undefined || peer === undefined)
      throw new Error(`the results do not compare ${name} with RabbitMQ; the page needs a run of all rows`)
    return { ...rowOf(name), own: summaryOf(own), peer: summaryOf(peer) }
  })
  const allRounds = PAGE_ROWS.flatMap((name) => Object.values(results.everyday[name]!).flat())
  const isTrial = results.lengths.rounds < DEFAULTS.rounds || summaryOf(allRounds).otherCores > BUSY_CORES
  const warning = (locale: Locale): string => (isTrial ? `\n${WORDS[locale].trial}\n` : '')
  return {
    everyday: `${comparison(lines, results)}\n${settingOf(results)}${warning('en')}`,
    sizing: sizing(lines.filter(({ name }) => SIZING_ROWS.includes(name))),
    speed: headlines(lines, results, 'en') + warning('en'),
    velocidade: headlines(lines, results, 'pt-BR') + warning('pt-BR'),
  }
}

const titleOf = ({ load, isNative }: Row, locale: Locale): string =>
  `${isNative ? WORDS[locale].native : 'AMQP'}: ${locale === 'en' ? load.title : load.portuguese}`

const headOf = ({ rabbitmq }: Results, locale: Locale): string[] =>
  WORDS[locale].head.toSpliced(2, 0, 'Compasso', `${RABBITMQ} ${rabbitmq}`)

function cellsOf(line: Line, locale: Locale): string[] {
  const { load, nodes, own, peer } = line
  const isSteady = load.rate !== undefined
  const figures = ({ perSecond, p50, p99 }: Summary): string => {
    const rate = `${rounded(perSecond, locale)} ${WORDS[locale].perSecond}`
    return isSteady ? `${rate}; p50 ${rounded(p50, locale)} ms, p99 ${rounded(p99, locale)} ms` : rate
  }
  const ratio = (figure: 'perSecond' | 'p50' | 'p99'): string =>
    `**${rounded(timesBetter(figure, own, peer), locale, 2)}**`
  const ratios = isSteady ? `p50 ${ratio('p50')}, p99 ${ratio('p99')}` : ratio('perSecond')
  return [titleOf(line, locale), String(nodes), figures(own), figures(peer), ratios]
}

function comparison(lines: readonly Line[], results: Results): string {
  const head = [...headOf(results, 'en'), "µs of CPU for each message (RabbitMQ's)", 'KB read for each', 'compactions']
  const costsOf = ({ own, peer }: Line): string[] => [
    `${rounded(own.cpuUs)} (${rounded(peer.cpuUs)})`,
    rounded(own.readKB),
    String(own.compactions),
  ]
  return table(
    head,
    lines.map((line) => [...cellsOf(line, 'en'), ...costsOf(line)]),
  )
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
  const head = ['workload', 'nodes', 'cores', 'peak memory, MiB', 'KB sent to the disk for each message']
  const needsOf = ({ nodes, own }: Line): string[] => [
    rounded(own.cores / nodes, 'en', 2),
    rounded(own.peakMiB),
    rounded(own.writtenKB / nodes, 'en', 2),
  ]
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
