/**
 * `npm run bench:page -- results.json …` writes results between the marks of the pages, and draws the chart. They come
 * from `npm run bench:everyday -- --out` or `npm run bench -- --json`. Each line of a table comes from one file, because
 * only results of the same run can be compared.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isMap } from '../src/protocol/envelope.ts'
import { drawBars } from './chart.ts'
import type { Results as EverydayResults } from './everyday/results.ts'
import { everydayTables } from './everyday/tables.ts'
import { table } from './markdown.ts'
import { PEER_NAMES } from './peers/peers.ts'
import { say } from './program.ts'
import {
  againstBase,
  describeVersions,
  doubledIn,
  figure,
  hasNoMedian,
  isUnsteady,
  NO_ANSWER,
  type Row,
  type Setting,
} from './report.ts'
import { root } from './revision.ts'
import { spreadOf } from './statistics.ts'
import {
  AGEING_WORKS,
  AMQP_WORKS,
  BACKLOG_WORKS,
  FAILOVER_WORKS,
  forgets,
  GOAL_WORKS,
  LARGE_WORKS,
  MANY_WORKS,
  ownBytesOf,
  PUBLISHED_GOAL_WORKS,
  SICK_WORKS,
  SLEEPER_WORKS,
  STEADY_WORKS,
  usesQueues,
  WORKS,
} from './works.ts'

type Name = keyof Setting
type Results = { rows: Row[]; engines?: boolean; nodes?: boolean; versions?: Record<string, string> }

const PAGES = ['docs/reference/performance.md', 'bench/measurements.md', 'README.md', 'README.pt-BR.md']
const RABBITMQ = 'RabbitMQ'
const USUAL: Setting = { servers: 3, history: 0, bytes: 100 }
const LABELS: Record<Name, (value: number) => string> = {
  servers: (value) => `${value} ${value === 1 ? 'server' : 'servers'}`,
  history: (value) => (value === 0 ? 'no events' : `${value} million`),
  bytes: (value) => (value < 1024 ? `${value} bytes` : `${value / 1024} KiB`),
}
const ENGINE_TITLES: Record<string, string> = { rabbitmq: 'RabbitMQ stream' }
const NAMES = Object.keys(LABELS) as Name[]
/** The workloads in the chart. */
const PICTURED = ['publish', 'sum', 'sum-alone', 'sum-1', 'clients-200', 'fanout-3', 'publish-16k', 'publish-64k']

const USAGE = 'usage: npm run bench:page -- results.json …     (from bench:everyday -- --out, or bench -- --json)'

/** Ends the program, before it has written a page, if the file is missing or cannot fill its tables. */
function readRun(file: string): Results | { everydayTables: Record<string, string> } {
  try {
    const run = JSON.parse(readFileSync(file, 'utf8')) as Results | EverydayResults | null
    if (isMap(run) && 'everyday' in run) return { everydayTables: everydayTables(run) }
    if (isMap(run) && 'rows' in run) return run
    throw new Error('it has no results of a benchmark')
  } catch (error) {
    say(`cannot use ${file}: ${(error as Error).message}`)
    process.exit(1)
  }
}

const files = process.argv.slice(2)
if (files.length === 0 || files.includes('--help')) {
  console.error(USAGE)
  process.exit(files.length === 0 ? 1 : 0)
}
const saved = files.map(readRun)
const everyday = saved.findLast((run) => 'everydayTables' in run)
const results = saved.filter((run) => 'rows' in run)
/** The page is about this version, so it leaves out the one of `--against`, which is named after its commit or path. */
const ownRows = ({ rows }: Results): Row[] => rows.filter(({ system }) => !/^([0-9a-f]{7,}$|\/)/.test(system))
const hasSeveralPeers = ({ versions = {} }: Results): boolean => Object.keys(versions).length > 1
/**
 * A run with `--engines` gives only the table of engines, one of which has the name of a peer. A run with `--nodes` has
 * its own tables too, but they have no columns for other peers than RabbitMQ.
 */
const runs = results
  .filter((run) => run.engines !== true && (run.nodes !== true || hasSeveralPeers(run)))
  .map((run) => ownRows(run).filter(({ system }) => system !== 'nodes'))
const measuredOnEngines = results.filter(({ engines }) => engines === true).map(ownRows)

const usualFor = ({ work }: Row): Setting => ({ ...USUAL, bytes: ownBytesOf(work) ?? USUAL.bytes })
const isUsual = (row: Row): boolean => NAMES.every((name) => row[name] === usualFor(row)[name])
const shown = ({ value, unit }: Row): string => figure(value.median, unit)
const titled = ({ title, unit }: Row): string => `${title}, ${unit}`
const worksIn = (rows: readonly Row[]): string[] => [...new Set(rows.map(({ work }) => work))]

/**
 * The rows of each work in the usual setting. They come from the last run that compared the work with peers, or else from the
 * last run that measured it.
 */
function usualRows(): Row[][] {
  return Object.keys(WORKS).flatMap((work) => {
    const measured = runs.map((rows) => rows.filter((row) => row.work === work && isUsual(row)))
    const last = measured.findLast((rows) => rows.some(isPeer)) ?? measured.findLast((rows) => rows.length > 0)
    return last === undefined ? [] : [last]
  })
}
const isPeer = ({ system }: Row): boolean => PEER_NAMES.includes(system)

/** Adds the number of rounds below a table. */
function withRounds(text: string, rows: readonly Row[]): string {
  if (text === '') return ''
  const rounds = Math.min(...rows.map((row) => row.rounds.length))
  return `${text}\n${rounds === 1 ? 'One round.' : `Medians of ${rounds} rounds.`}\n`
}

/** How many times better Compasso is than a peer, unless the rounds' ratios and the medians disagree on who is ahead. */
function advantage(own: Row, peer: Row): string {
  const spread = (own.system === 'this' && peer.separateRatio) || peer.ratio!
  const { median: ratio, low, high } = spread
  const isAhead = own.value.median > peer.value.median === (own.unit === 'per second')
  const range = isUnsteady(spread) ? `; ${low.toFixed(2)}–${high.toFixed(2)}` : ''
  return (isAhead === ratio > 1 ? ratio.toFixed(2) : 'level') + range
}

/** If RabbitMQ was also measured with a larger prefetch, the line has that turn. Another work has the smaller one. */
function withLargerPrefetch(group: Row[]): Row[] {
  const larger = group.find(({ system }) => system.startsWith(`${RABBITMQ}, `))
  if (larger === undefined) return group
  const title = `${larger.title} (${larger.system})`
  return group.map((row) => (row.system === RABBITMQ ? { ...larger, system: RABBITMQ, title } : row))
}

/** Nodes and separate processes, each with its ratio to RabbitMQ. A line is from the last run that has all three. */
function goals(): string {
  const wanted = results.filter(isForGoals)
  const groups = PUBLISHED_GOAL_WORKS.flatMap((work) => {
    const measured = wanted.map(({ rows }) => rows.filter((row) => row.work === work && isUsual(row)))
    const last = measured.findLast((rows) => rows.length > 0)
    return last === undefined ? [] : [withLargerPrefetch(last)]
  })
  if (groups.length === 0) return ''
  const lines = groups.map((group) => {
    const peer = group.find(({ system }) => system === RABBITMQ)!
    return [titled(peer), shown(peer), ...group.slice(0, 2).map((own) => `**${shown(own)}** (${advantage(own, peer)})`)]
  })
  const head = ['workload', `${RABBITMQ} ${wanted.at(-1)!.versions![RABBITMQ]}`, 'nodes', 'separate processes']
  return withRounds(table(head, lines), groups.flat())
}
const isForGoals = ({ nodes, versions }: Results): boolean => nodes === true && versions?.[RABBITMQ] !== undefined

/** A work whose figures are in another table gets only its ratios to the other peers here. */
function besidePeers(works: readonly Row[][]): string {
  const isElsewhere = (row: Row): boolean => GOAL_WORKS.includes(row.work) && (!isPeer(row) || row.system === RABBITMQ)
  const groups = works.filter((group) => !group.every(isElsewhere))
  const peers = PEER_NAMES.filter((name) => groups.flat().some(({ system }) => system === name))
  const lines = groups.map((group) => [
    titled(group[0]!),
    isElsewhere(group[0]!) ? '' : `**${shown(group[0]!)}**`,
    ...peers.map((name) => {
      if (name === RABBITMQ && isElsewhere(group[0]!)) return ''
      const row = group.find(({ system }) => system === name)
      if (row === undefined) return ''
      const ratio = `(${advantage(group[0]!, row)})`
      return isElsewhere(group[0]!) ? ratio : `${shown(row)} ${ratio}`
    }),
  ])
  const text = withRounds(table(['workload', 'Compasso', ...peers], lines), groups.flat())
  const versions = results.flatMap((run) => Object.entries(run.versions ?? {})).filter(([name]) => peers.includes(name))
  return versions.length === 0 ? text : `${text}The peers are ${describeVersions(Object.fromEntries(versions))}.\n`
}

function failover(groups: readonly Row[][]): string {
  const peers = [...new Set(groups.flat().map(({ system }) => system))].filter((name) => name !== 'this')
  const cell = (row: Row | undefined): string => (row === undefined ? '' : hasNoMedian(row) ? NO_ANSWER : shown(row))
  const lines = groups.map((group) => [
    titled(group[0]!).replace(', until a write is confirmed', ''),
    `**${cell(group[0])}**`,
    ...peers.map((name) => cell(group.find(({ system }) => system === name))),
  ])
  return withRounds(table(['fault', 'Compasso', ...peers], lines), groups.flat())
}

/** What features of queues cost. A workload that is compared with one in another table gets no second figure here. */
function featureCosts(rows: readonly Row[]): string {
  const lines = rows.map((row) =>
    row.base === undefined
      ? [`${titled(row)}: ${shown(row)}`, '', `${doubledIn(row)} doubled outputs`]
      : [titled(row), row.base.name, againstBase(row)],
  )
  return withRounds(table(['workload', 'compared with', 'result'], lines), rows)
}

/** Workloads that compare Compasso with itself. */
function ownCosts(rows: readonly Row[]): string {
  const lines = rows.map((row) => [titled(row), shown(row), row.base?.name ?? '', row.base ? againstBase(row) : ''])
  return withRounds(table(['workload', 'median', 'compared with', 'result'], lines), rows)
}

/** The rows of some works in their last setting, which has the most events, from the last run that measured them. */
function largest(isWanted: (work: string) => boolean): Row[] {
  const rows = runs.map((all) => all.filter(({ work }) => isWanted(work))).findLast((some) => some.length > 0) ?? []
  return rows.filter((row) => NAMES.every((name) => row[name] === rows.at(-1)![name]))
}

function backlog(): string {
  const rows = largest((work) => BACKLOG_WORKS.includes(work))
  if (rows.length === 0) return ''
  const [servers, jobs, bytes] = NAMES.map((name) => LABELS[name](rows[0]![name]))
  return `${ownCosts(rows)}${jobs} jobs of ${bytes} wait on ${servers}.\n`
}

function sleepers(): string {
  const rows = largest((work) => SLEEPER_WORKS.includes(work))
  if (rows.length === 0) return ''
  const [servers, count] = NAMES.map((name) => LABELS[name](rows[0]![name]))
  return `${ownCosts(rows)}${count} workflows sleep on ${servers}.\n`
}

function retention(): string {
  const rows = largest(forgets)
  if (rows.length === 0) return ''
  // The rate and the times have their figures in other tables, so only the sizes get one here.
  const costs = rows.map((row) => [
    (row.unit === 'MB' ? `${row.title}: ${shown(row)} MB` : titled(row)).replace('retention: ', ''),
    row.base!.name,
    againstBase(row),
  ])
  const [servers, events, bytes] = NAMES.map((name) => LABELS[name](rows[0]![name]))
  const notes = [`${events} messages of ${bytes} are written to ${servers}.`, ...rows.flatMap(({ note }) => note ?? [])]
  return `${table(['workload', 'compared with', 'result'], costs)}\n${notes.join('\n')}\n`
}

function ageing(): string {
  const rows = largest((work) => AGEING_WORKS.includes(work))
  if (rows.length === 0) return ''
  const costs = rows.map((row) => [
    row.title.replace('ageing: ', ''),
    figure(row.base!.value.median, row.unit),
    shown(row),
    againstBase(row),
  ])
  return `${table(['MB read by', `with ${rows[0]!.base!.name}`, 'with the whole history', 'result'], costs)}\n${rows[0]!.note}\n`
}

function sickHost(): string {
  const rows = largest((work) => SICK_WORKS.includes(work))
  if (rows.length === 0) return ''
  const results = rows.map(({ title, base, value, unit }) => [
    title,
    base ? `${base.multiple.low.toFixed(2)} of the usual rate` : `${figure(value.high, unit)} ${unit}`,
  ])
  return table(['workload', 'worst result'], results)
}

/** How many times better the built-in engine is than the others, from the last run that measured them. */
function engines(): string {
  const rows = measuredOnEngines.at(-1) ?? []
  const names = [...new Set(rows.map(({ system }) => system))].filter((name) => name !== 'this')
  const lines = worksIn(rows).map((work) => {
    const [own, ...others] = rows.filter((row) => row.work === work)
    return [titled(own!), ...others.map((other) => `(${advantage(own!, other)})`)]
  })
  return withRounds(
    table(['the built-in engine against', ...names.map((name) => ENGINE_TITLES[name] ?? name)], lines),
    rows,
  )
}

/** Nodes beside separate processes, from all other runs with `--nodes`. */
function nodes(): string {
  const wanted = results.filter((run) => run.nodes === true && !isForGoals(run))
  const lines = wanted.flatMap(({ rows }) =>
    worksIn(rows).map((work) => {
      const pair = ['nodes', 'this'].map((name) => rows.find((row) => row.work === work && row.system === name)!)
      const [own, separate] = pair as [Row, Row]
      const { servers, rounds } = own
      const hasFigureElsewhere = ['publish', 'kill'].includes(work)
      const ratio = `(${advantage(own, separate)})`
      return [
        titled(own),
        `${servers}`,
        ...(hasFigureElsewhere ? ['', ratio] : [`**${shown(own)}**`, `${shown(separate)} ${ratio}`]),
        `${rounds.length}`,
      ]
    }),
  )
  return table(['workload', 'servers', 'nodes', 'separate processes', 'rounds'], lines)
}

function whereCpuGoes(groups: readonly Row[][]): string {
  const lines = groups.flatMap((group) => {
    const [row] = group
    const loads = row!.rounds.flatMap(({ load }) => load ?? [])
    if (loads.length === 0) return []
    const coresOf = (cpu: Record<string, number>, process: RegExp): number =>
      Object.entries(cpu).reduce((sum, [name, used]) => sum + (process.test(name) ? used : 0), 0)
    const cores = [/^client/, /^broker/, /^server/, /^proxy/, /^subscribers/].map((process) =>
      spreadOf(loads.map(({ cpu }) => coresOf(cpu, process))).median.toFixed(2),
    )
    const each = spreadOf(loads.map(({ cpu, perSecond }) => (coresOf(cpu, /./) / perSecond) * 1e6)).median
    return [[titled(row!), figure(each, 'per second'), ...cores]]
  })
  return table(['workload', 'µs of CPU per call', 'client', 'broker', 'all servers', 'proxy', 'subscribers'], lines)
}

const usual = usualRows().filter((rows) => !usesQueues(rows[0]!.work))
const large = usualRows().filter((rows) => LARGE_WORKS.includes(rows[0]!.work))
const apart = [...LARGE_WORKS, ...BACKLOG_WORKS, ...AMQP_WORKS, ...STEADY_WORKS, ...MANY_WORKS]
const queued = usualRows().filter((rows) => usesQueues(rows[0]!.work) && !apart.includes(rows[0]!.work))
const isFailover = (rows: readonly Row[]): boolean => FAILOVER_WORKS.includes(rows[0]!.work)
const compared = usual.filter((rows) => rows.some(isPeer) && !isFailover(rows))
const sections = {
  ...everyday?.everydayTables,
  goals: goals(),
  peers: besidePeers(compared),
  failover: failover(usual.filter(isFailover)),
  jobs: besidePeers(queued.filter((rows) => rows.some(isPeer))),
  queues: featureCosts(
    queued
      .filter((rows) => !rows.some(isPeer))
      .map((rows) => rows[0]!)
      .filter((row) => (row.base ?? doubledIn(row)) !== undefined),
  ),
  large: besidePeers(large),
  beside: featureCosts(large.flatMap(([own]) => (own!.base === undefined ? [] : own!))),
  steady: ownCosts(largest((work) => STEADY_WORKS.includes(work))),
  backlog: backlog(),
  sleepers: sleepers(),
  retention: retention(),
  ageing: ageing(),
  'sick-host': sickHost(),
  engines: engines(),
  nodes: nodes(),
  cpu: whereCpuGoes(compared),
}
const unplaced = new Map(Object.entries(sections).filter(([, text]) => text !== ''))
for (const path of PAGES.map((page) => join(root, page))) {
  let page = readFileSync(path, 'utf8')
  for (const [name, text] of Object.entries(sections)) {
    const marks = new RegExp(`(<!-- ${name} -->\n)[^]*?(<!-- /${name} -->)`)
    if (marks.test(page)) unplaced.delete(name)
    // A table without new results stays as it is.
    if (text !== '') page = page.replace(marks, (_, begin, end) => `${begin}${text}${end}`)
  }
  writeFileSync(path, page)
}
for (const [name, text] of unplaced) console.error(`bench: no page has <!-- ${name} --> for this table:\n${text}`)

const panels = compared
  .filter((rows) => PICTURED.includes(rows[0]!.work))
  .map((rows) => ({
    title: titled(rows[0]!),
    bars: rows.map((row) => ({
      label: row.system === 'this' ? 'Compasso' : row.system,
      strong: row.system === 'this',
      text: shown(row),
      value: row.value.median,
    })),
  }))
if (panels.length > 0)
  writeFileSync(join(root, 'bench/peers.svg'), drawBars('Compasso compared with its peers', panels))
