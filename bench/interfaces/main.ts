/** `npm run bench:interfaces` compares the commands, HTTP and Python with their baselines, on one node. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { table } from '../../src/platform/text/table.ts'
import { atEnd } from '../cleanup.ts'
import type { Version } from '../cluster.ts'
import { threadSeconds } from '../cpu.ts'
import { createNodes } from '../nodes.ts'
import { UsageError } from '../options.ts'
import { runProgram } from '../program.ts'
import { buildRevision, root } from '../revision.ts'
import { spreadOf } from '../statistics.ts'
import { GROUPS, type Row, type Target } from './rows.ts'

const USAGE = `usage: npm run bench:interfaces -- [options]

  --work GROUP,…        what to measure (${Object.keys(GROUPS)})
  --against VERSION,…   also measures these revisions or built checkouts, in turns
  --rounds N            how often each row is measured, after two rounds that warm up (5)`
const WARM_UP_ROUNDS = 2

/** For one operation: the time, and the node's CPU time. */
type Figures = Record<Row['by'], number>

async function start(version: Version): Promise<Target> {
  const cluster = await createNodes(version, 1)
  await cluster.start()
  const library = pathToFileURL(join(version.root, 'dist/src/client/client.js')).href
  const { connect }: typeof import('../../src/client/client.ts') = await import(library)
  const client = connect({ broker: cluster.target.broker })
  atEnd(() => client.close(0))
  return { root: version.root, node: cluster.nodes[0]!, client }
}

async function measure(row: Row, target: Target): Promise<Figures> {
  const work = await row.prepare(target)
  const before = threadSeconds(target.node.pid())
  const { count, seconds } = await work()
  return { ms: (1e3 * seconds) / count, nodeUs: (1e6 * (threadSeconds(target.node.pid()) - before)) / count }
}

const short = (value: number): number => Number(value.toPrecision(3))

/** @param rounds the figures of each round, by the names of the rows */
function describe({ name, baseline, by }: Row, rounds: readonly Map<string, Figures>[]): (string | number)[] {
  const median = (of: (round: Map<string, Figures>) => number): number => spreadOf(rounds.map(of)).median
  const ms = median((round) => round.get(name)!.ms)
  const ratio = baseline && median((round) => round.get(name)![by] / round.get(baseline)![by]).toFixed(1)
  const compared = ratio ? `${ratio} × its ${by === 'ms' ? 'time' : 'CPU time'}` : ''
  return [short(ms), short(1000 / ms), short(median((round) => round.get(name)!.nodeUs)), compared]
}

await runProgram(USAGE, async (args) => {
  const text = { type: 'string' } as const
  const { values } = parseArgs({ args, options: { work: text, against: text, rounds: text } })
  const groups = values.work?.split(',') ?? Object.keys(GROUPS)
  const unknown = groups.find((group) => !Object.hasOwn(GROUPS, group))
  if (unknown !== undefined) throw new UsageError(`there is no group ${JSON.stringify(unknown)}`)
  if (!/^[1-9]\d*$/.test(values.rounds ?? '5')) throw new UsageError('--rounds takes a whole number of at least 1')
  const versions = [{ name: 'this', root }, ...(values.against?.split(',') ?? []).map(buildRevision)]
  const targets = await Promise.all(versions.map(start))
  for (const rows of groups.map((group) => GROUPS[group]!)) {
    const rounds = new Map(targets.map((target) => [target, [] as Map<string, Figures>[]]))
    for (let round = -WARM_UP_ROUNDS; round < Number(values.rounds ?? 5); round++) {
      for (const own of rounds.values()) own.push(new Map())
      for (const row of rows)
        for (const target of round % 2 === 0 ? targets : targets.toReversed())
          rounds
            .get(target)!
            .at(-1)!
            .set(row.name, await measure(row, target))
    }
    const lines = rows.flatMap((row) =>
      targets.map((target, i) => [
        row.name,
        versions[i]!.name,
        ...describe(row, rounds.get(target)!.slice(WARM_UP_ROUNDS)),
      ]),
    )
    const head = ['', 'version', 'ms each', 'a second', 'µs of CPU in the node', 'against the baseline']
    console.log(`${table([head, ...lines]).join('\n')}\n`)
  }
})
