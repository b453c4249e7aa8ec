/**
 * One chaos run: starts a cluster and clients, and injects faults. Then all faults are ended, the cluster must become whole,
 * and its files are compared with what the clients were told.
 */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { areEqual, linesOf, type PublicFiles } from '../test/support/files.ts'
import { type Hostile, startHostile } from '../test/support/hostile/hostile.ts'
import { type Load, startLoad } from '../test/support/load.ts'
import { atFullSpeed } from '../test/support/pace.ts'
import { waitFor } from '../test/support/wait.ts'
import { createChance } from './chance.ts'
import type { Fault } from './fault.ts'
import { directoriesIn, search, wholeFilesOf } from './forgetting/directories.ts'
import { type Forgetting, KEEPING_ALL, startForgetting } from './forgetting/forgetting.ts'
import { judgeHeard, judgeKept, MARKER } from './forgetting/ledger.ts'
import { outage } from './pipeline/outage.ts'
import { judgeOutputs } from './pipeline/outputs.ts'
import { type Pipeline, startPipeline } from './pipeline/pipeline.ts'
import { startSecondBroker } from './pipeline/second-broker.ts'
import { runStorm, type Storm } from './storm.ts'
import { isClean, judge, type Verdict } from './verdict.ts'

export type ChaosOptions = {
  /** Whether there are retention policies and erasures. Without them, no position may be missing. */
  forgets: boolean
  minutes: number
  /** If set, the run ends when so many jobs have passed the pipeline. It has two brokers, and kills them too. */
  jobs: number | null
  seed: number
  servers: number
  faults: readonly Fault[]
  /** Ends the run early. */
  signal: AbortSignal
}

const SETTLE_LIMIT_MS = 90_000
const SHOWN = 10

/** Runs, and prints the faults and the verdict. @returns whether the verdict is clean */
export async function runChaos(options: ChaosOptions): Promise<boolean> {
  const { seed, servers, minutes, jobs } = options
  const second = jobs === null ? null : await startSecondBroker()
  const faults = second === null ? options.faults : [...options.faults, second.killEither]
  const length = jobs === null ? `${minutes} minutes` : `2 brokers, ${jobs} jobs`
  console.log(`seed ${seed}, ${servers} servers, ${length}; kinds of faults: ${faults.length}`)
  const tools = new Set(faults.flatMap((fault) => fault.tools))
  const parts = { network: tools.has('proc'), disks: tools.has('disks'), clocks: tools.has('faketime') }
  const env = { LOG_URL: process.env.LOG_URL ?? '' }
  const hostile = await startHostile({ servers, ...parts, env, secondBroker: second?.backUrl })
  const begun = Date.now()
  const log = (line: string): void => console.log(`${((Date.now() - begun) / 1000).toFixed(1).padStart(6)} s  ${line}`)
  let clean = false
  try {
    const brokers = second === null ? [hostile.brokerUrl] : [hostile.brokerUrl, second.url]
    const sparesLiving = faults.includes(outage)
    const pipeline = await startPipeline({ brokers, jobs, sparesLiving, chance: createChance(seed + 1), log })
    const pauseMs = jobs === null ? 20 : 500
    const load = await startLoad({ broker: hostile.brokerUrl, library: 4, plain: 4, seed, pauseMs })
    const forgetting = options.forgets ? await startForgetting(hostile, createChance(seed + 2), log) : KEEPING_ALL
    const signal = AbortSignal.any([options.signal, pipeline.over])
    const until = Date.now() + minutes * 60_000
    const storm = await atFullSpeed(runStorm({ hostile, faults, chance: createChance(seed), until, signal, log }))
    pipeline.calm()
    forgetting.calm()
    const settled = await settle(hostile, { load, pipeline, forgetting }, log)
    const failures = [...storm.failures, ...settled.failures, ...pipeline.failures, ...(second?.failures ?? [])]
    const files = wholeFilesOf(settled.directories)
    failures.push(...forgetting.failures, ...judgeHeard(forgetting.ledger))
    for (const server of Object.keys(files)) {
      const wrong = judgeKept(forgetting.ledger, linesOf(files, server, 'publications.jsonl'))
      failures.push(...wrong.slice(0, SHOWN).map((what) => `${server}, ${what}`))
    }
    failures.push(...search(hostile.cluster.dataDir, [MARKER]))
    const operations = load.operations()
    const verdict = judge(operations, files, !hostile.cluster.config.logAddress, lastCutIn(files))
    const outputs = judgeOutputs(pipeline.sent(), files)
    failures.push(...outputs.wrong)
    const diverged = hostile.cluster.records().filter(({ msg }) => /DIVERGED|crashed/.test(String(msg)))
    failures.push(...diverged.map(({ process, msg }) => `${process}: ${msg}`))
    clean = isClean(verdict) && failures.length === 0 && load.violations.length === 0
    console.log(`\n${pipeline.describe(outputs)}\n${forgetting.describe()}`)
    report({ load, storm, verdict, failures, lines: countLines(files) })
    if (!clean) keep(hostile, { operations, verdict, violations: load.violations, failures, ledger: forgetting.ledger })
  } finally {
    await second?.stop()
    await hostile.stop({ keepData: !clean })
  }
  console.log(clean ? 'verdict: clean' : `verdict: NOT CLEAN; data, log and histories are in ${hostile.directory}`)
  return clean
}

type Clients = { load: Load; pipeline: Pipeline; forgetting: Forgetting }

/** After all faults have ended, the cluster must become whole, answer every client, and have equal directories. */
async function settle(
  { cluster, whole }: Hostile,
  { load, pipeline, forgetting }: Clients,
  log: (line: string) => void,
): Promise<{ failures: string[]; directories: PublicFiles }> {
  const failures: string[] = []
  const must = async (what: string, work: () => Promise<unknown>): Promise<void> => {
    const from = Date.now()
    try {
      await work()
      log(`${what} after ${((Date.now() - from) / 1000).toFixed(1)} s`)
    } catch (error) {
      failures.push(`expected that ${what}: ${(error as Error).message.split('\n')[0]}`)
    }
  }
  await must('the cluster is whole', whole)
  await must('every client is answered OK again', () => load.more(5))
  await must('all clients have stopped', load.stop)
  await must('every job has passed the pipeline', pipeline.finish)
  await must('every erasure is complete, and the subscribers have caught up', forgetting.finish)
  let directories: PublicFiles = {}
  const areSame = (): boolean => {
    directories = directoriesIn(cluster.dataDir) ?? {}
    return areEqual(directories)
  }
  await must('the files are equal', () => waitFor(areSame, 'equal files and archives', SETTLE_LIMIT_MS))
  return { failures, directories }
}

/** The position of the last compaction, by the first server's `cuts.jsonl`. */
const lastCutIn = (files: PublicFiles): number =>
  (linesOf(files, Object.keys(files)[0]!, 'cuts.jsonl').findLast(({ op }) => op === 'cut')?.n as number) ?? 0

type Outcome = { load: Load; storm: Storm; verdict: Verdict; failures: string[]; lines: number }

function report({ load, storm, verdict, failures, lines }: Outcome): void {
  const operations = load.operations()
  const count = (result: string): number => operations.filter((one) => one.result === result).length
  const { exact, stale, failed } = load.reads
  const { lost, doubled, phantom, misplaced, disorder, equal } = verdict
  const list = (counts: Map<string, number>): string => [...counts].map(([kind, n]) => `${kind} ${n}`).join(', ')
  console.log(`
operations: ${count('ok')} OK, ${count('unknown')} unknown, ${count('refused')} refused; ${lines} lines in the files
reads: ${exact} exact, ${stale} stale, ${failed} without an answer
faults injected: ${list(storm.fired)}
without effect: ${list(storm.missed) || 'none'}
longest time without an OK: ${(load.longestWithoutOkMs() / 1000).toFixed(1)} s
lost ${lost.length}, doubled ${doubled.length}, phantom ${phantom.length}, out of order ${misplaced.length + disorder.length}, wrong reads ${load.violations.length}
files equal: ${equal ? 'yes' : 'NO'}`)
  if (failures.length > 0 && lost.length > 0)
    console.log('(the cluster did not become whole: events counted as lost may still be in journals)')
  const wrong = { lost, doubled, phantom, misplaced, disorder, 'wrong reads': load.violations, failures }
  for (const [kind, all] of Object.entries(wrong))
    for (const what of all.slice(0, SHOWN)) console.log(`${kind}: ${what}`)
}

const countLines = (files: PublicFiles): number =>
  Object.values(Object.values(files)[0] ?? {}).reduce(
    (sum, bytes) => sum + bytes.toString('latin1').split('\n').length - 1,
    0,
  )

/** Keeps what is needed to investigate a failure. The disks are unmounted at the end, so their files are copied. */
function keep({ cluster, directory, servers }: Hostile, histories: Record<string, unknown>): void {
  const kept = join(directory, 'kept')
  mkdirSync(kept)
  for (const server of servers)
    cpSync(join(cluster.dataDir, server), join(kept, server), { recursive: true, filter: isFile })
  for (const [name, value] of Object.entries(histories))
    writeFileSync(join(kept, `${name}.json`), `${JSON.stringify(value, null, 1)}\n`)
  writeFileSync(join(kept, 'log.jsonl'), cluster.log())
}

/** Leaves out lock sockets, which cannot be copied. */
const isFile = (path: string): boolean => !/\/\.?lock-/.test(path)
