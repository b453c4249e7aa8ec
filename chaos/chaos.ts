/**
 * One chaos run: starts a cluster and clients, and injects faults. Then all faults are ended, the cluster must become whole,
 * and its files are compared with what the clients were told.
 */

import { type Load, startLoad } from '../test/support/clients/load.ts'
import { atFullSpeed } from '../test/support/clients/pace.ts'
import { linesOf, type PublicFiles } from '../test/support/files.ts'
import type { Hostile } from '../test/support/hostile/hostile.ts'
import { createChance } from './chance.ts'
import type { Fault } from './fault.ts'
import { search, wholeFilesOf } from './forgetting/directories.ts'
import { type Forgetting, KEEPING_ALL, startForgetting } from './forgetting/forgetting.ts'
import { judgeHeard, judgeKept, MARKER } from './forgetting/ledger.ts'
import { crashesIn, createEnding, createLog, describeVerdict, keep, SHOWN, startFor } from './frame.ts'
import { outage } from './pipeline/outage.ts'
import { judgeOutputs } from './pipeline/outputs.ts'
import { type Pipeline, startPipeline } from './pipeline/pipeline.ts'
import { startSecondBroker } from './pipeline/second-broker.ts'
import { describeStorm, runStorm, type Storm } from './storm.ts'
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

/** Runs, and prints the faults and the verdict. @returns whether the verdict is clean */
export async function runChaos(options: ChaosOptions): Promise<boolean> {
  const { seed, servers, minutes, jobs } = options
  const second = jobs === null ? null : await startSecondBroker()
  const faults = second === null ? options.faults : [...options.faults, second.killEither]
  const length = jobs === null ? `${minutes} minutes` : `2 brokers, ${jobs} jobs`
  console.log(`seed ${seed}, ${servers} servers, ${length}; kinds of faults: ${faults.length}`)
  const hostile = await startFor(faults, servers, second?.backUrl)
  const log = createLog()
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
    failures.push(...crashesIn(hostile))
    clean = isClean(verdict) && failures.length === 0 && load.violations.length === 0
    console.log(`\n${pipeline.describe(outputs)}\n${forgetting.describe()}`)
    report({ load, storm, verdict, failures, lines: countLines(files) })
    if (!clean) keep(hostile, { operations, verdict, violations: load.violations, failures, ledger: forgetting.ledger })
  } finally {
    await second?.stop()
    await hostile.stop({ keepData: !clean })
  }
  console.log(describeVerdict(clean, hostile))
  return clean
}

type Clients = { load: Load; pipeline: Pipeline; forgetting: Forgetting }

/** After all faults have ended, the cluster must become whole, answer every client, and have equal directories. */
async function settle(
  { cluster, whole }: Hostile,
  { load, pipeline, forgetting }: Clients,
  log: (line: string) => void,
): Promise<{ failures: string[]; directories: PublicFiles }> {
  const { must, failures, equalDirectories } = createEnding(log)
  await must('the cluster is whole', whole)
  await must('every client is answered OK again', () => load.more(5))
  await must('all clients have stopped', load.stop)
  await must('every job has passed the pipeline', pipeline.finish)
  await must('every erasure is complete, and the subscribers have caught up', forgetting.finish)
  return { failures, directories: await equalDirectories(cluster) }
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
  console.log(`
operations: ${count('ok')} OK, ${count('unknown')} unknown, ${count('refused')} refused; ${lines} lines in the files
reads: ${exact} exact, ${stale} stale, ${failed} without an answer
${describeStorm(storm)}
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
