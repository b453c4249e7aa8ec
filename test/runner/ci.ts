/** The tests that .ci/run runs after `npm test`. It passes its arguments on to this program. */
import { join } from 'node:path'
import { Command, Option } from 'commander'
import { originalOf, ROOT, suiteOf } from './files.ts'
import type { Result } from './job.ts'
import { openProgress } from './progress.ts'
import { chooseRun, concerned, MOST_COMMITS, readRotation } from './rotation.ts'
import { conclude, runTests } from './run.ts'
import { costOf } from './schedule.ts'
import { costOfAll, listedIn, readTable, shardsOf, type Table } from './shards.ts'

type Flags = { shard?: string; changed?: true; all?: true; resume?: true; list?: true; docker: boolean }
/** Files that run side by side. */
type Stage = { title: string; names: string[]; extras?: string[]; note?: string }

/** On a slow machine, the tests of a change must not take .ci/run beyond 30 minutes, of which `npm test` has five. */
const EXTRAS_SECONDS = 17 * 60

function readShard(table: Table, text: string, where: string): number {
  const shards = shardsOf(table)
  const shard = shards.find((one) => `${one}` === text)
  if (shard === undefined) throw new Error(`${where} must be a number from 1 to ${shards.length}, not "${text}"`)
  return shard
}

function stagesOf(table: Table, flags: Flags): Stage[] {
  const stageOf = (shard: number): Stage => ({ title: `shard ${shard}`, names: listedIn(table, shard) })
  if (flags.all) return [{ title: 'the core', names: listedIn(table, 'core') }, ...shardsOf(table).map(stageOf)]
  if (flags.shard !== undefined) return [stageOf(readShard(table, flags.shard, '--shard'))]
  const { shard: text, commits, paths } = readRotation(ROOT)
  if (flags.changed) return [{ title: 'the tests of what has changed', names: concerned(table, paths) }]
  const shard = readShard(table, text, '.ci/shard')
  const next = (shard % shardsOf(table).length) + 1
  if (commits > MOST_COMMITS)
    throw new Error(`.ci/shard has not moved for ${commits} commits, so the other shards do not run: set it to ${next}`)
  const { names, left } = chooseRun(table, shard, paths)
  const title = `the core, shard ${shard} (for ${commits} of at most ${MOST_COMMITS} commits), and what has changed`
  const note = `The change concerns ${left.length} more files than fit. They run with their shards, or with .ci/run --changed.`
  const extras = names.filter((name) => !['core', shard].includes(table.get(name)!.part))
  return [{ title, names, extras, ...(left.length > 0 && { note }) }]
}

async function main(flags: Flags): Promise<void> {
  const table = readTable()
  const progress = flags.all ? openProgress(join(ROOT, '.ci', 'passed'), flags.resume === true) : undefined
  if (progress?.passed.size)
    console.log(`${progress.passed.size} files have passed in the unfinished run, and are left out.`)
  const results: Result[] = []
  for (const { title, names, extras = [], note } of stagesOf(table, flags)) {
    const open = names.filter(
      (name) => !progress?.passed.has(name) && (flags.docker || suiteOf(originalOf(name)) !== 'docker'),
    )
    console.log(`\n-- ${title}: ${open.length} files, listed at ${costOfAll(table, open)} CPU seconds`)
    if (flags.list) console.log(open.join('\n'))
    else {
      const ran = await runTests(open, {
        onPassed: (name) => progress?.add(name),
        extras: { names: extras, seconds: EXTRAS_SECONDS },
      })
      console.log(`-- these cost ${ran.reduce((sum, result) => sum + costOf(result), 0)} CPU seconds`)
      results.push(...ran)
    }
    if (note !== undefined) console.log(note)
  }
  if (flags.list) return
  conclude(results)
  progress?.remove()
}

const program = new Command('.ci/run')
  .description(
    'Runs npm test and the linters, and then the core, the shard in .ci/shard, and the tests of what has changed.',
  )
  .addOption(new Option('--shard <n>', 'after npm test, only this shard').conflicts(['all', 'changed']))
  .addOption(new Option('--changed', 'after npm test, all that the change concerns in the shards').conflicts('all'))
  .option('--all', 'the core and every shard, which takes hours')
  .addOption(new Option('--resume', 'go on with --all, without the files that have passed').implies({ all: true }))
  .option('--no-docker', 'leave out the tests that need Docker')
  .option('--list', 'print the files, and run nothing')

try {
  await main(program.parse().opts<Flags>())
} catch (error) {
  console.error(`compasso: ${(error as Error).message.trim()}`)
  process.exitCode = 1
}
