/**
 * `npm run sim -- --seeds 1000` runs seeds on all cores. `--from S` begins at seed S, `--hours H` stops after that time,
 * `--profile P` sets the weather, `--queues` gives every seed queues, `--cuts` gives it retention policies and
 * erasures, `--mixed` an upgrade, `--priorities` queues with all their features, `--terms` listeners and deletable
 * channels, `--large` values in pieces, and `--first` stops at the first failure.
 * `--rage MS` says how long the faults last.
 *
 * `--careless` lets an operator make mistakes (careless/operator.ts); it is short for `--profile careless`.
 *
 * `--amqp` runs the listener and the library instead (amqp/run.ts). `--profile P` then names its programs, as in
 * `delays+topology`. `--profile jobs` runs all features of jobs on those clusters, `--profile records` workflows, and
 * `--profile handlers` random handlers; these need no `--amqp`.
 *
 * `--year` lets a node grow old (year/run.ts). `--profile P` then chooses its trials, as in `checklist caps disk`.
 *
 * `--seed S` replays one seed and prints what led to its failure, if it fails. `--trace FILE` writes all of its events: for
 * the console's Lab if the name ends in `.json`, otherwise for ShiViz. With `--amqp`, it is plain text.
 */

import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { JOB_CASES } from './amqp/ledger/jobs/records.ts'
import { type RunOptions, runSeed } from './cluster/cluster.ts'
import { END_CASES } from './cuts/ends.ts'
import { PIECE_CASES } from './cuts/pieces.ts'
import { CUT_CASES } from './cuts/plan.ts'
import { PRIORITY_CASES, QUEUE_CASES, TERM_CASES } from './queues/plan.ts'
import { UPLOAD_CASES } from './queues/uploads.ts'
import { createRandom } from './random.ts'
import { isAmqp, type Plan, type Result, runOne, runSeeds } from './run.ts'
import { SHIVIZ_PARSER } from './trace.ts'
import { FAULT_KINDS } from './weather/faults.ts'
import { KEY_CASES } from './weather/keys.ts'
import { VERSION_CASES } from './weather/versions.ts'
import { CARELESS_PROFILE, drawWeather, isProfile, PROFILE_NAMES } from './weather/weather.ts'
import { reportYear } from './year/run.ts'

const USAGE =
  'usage: npm run sim -- [--seeds N] [--from S] [--hours H] [--jobs J] [--amqp] [--careless] [--profile P] [--queues] [--cuts] [--mixed] [--priorities] [--terms] [--large] [--rage MS] [--first] | --seed S [--amqp] [--careless] [--profile P] [--queues] [--cuts] [--mixed] [--priorities] [--terms] [--large] [--rage MS] [--trace FILE] | --year [--profile P] [--jobs J] [--verbose]'
/** After this many seeds, every kind of fault must have happened. */
const ENOUGH_SEEDS = 1000
const CARELESS_FLAGS = ['careless', 'seeds', 'from', 'hours', 'jobs', 'first', 'seed', 'trace']
const TRACE_LINES = 80
const HOUR_MS = 3_600_000

async function main(): Promise<number> {
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    options: {
      seeds: text,
      from: text,
      hours: text,
      jobs: text,
      seed: text,
      profile: text,
      rage: text,
      trace: text,
      amqp: { type: 'boolean' },
      careless: { type: 'boolean' },
      year: { type: 'boolean' },
      verbose: { type: 'boolean' },
      queues: { type: 'boolean' },
      cuts: { type: 'boolean' },
      mixed: { type: 'boolean' },
      priorities: { type: 'boolean' },
      terms: { type: 'boolean' },
      large: { type: 'boolean' },
      first: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) {
    console.log(USAGE)
    return 0
  }
  const jobs = values.jobs === undefined ? {} : { jobs: whole(values.jobs, 1) }
  if (values.year) {
    const other = Object.keys(values).find((name) => !['year', 'profile', 'jobs', 'verbose'].includes(name))
    if (other !== undefined) throw new Error(`--year cannot be combined with --${other}`)
    return reportYear(values.profile ?? '', { ...jobs, isVerbose: values.verbose === true })
  }
  if (values.verbose) throw new Error('--verbose needs --year')
  const { queues, cuts, mixed, priorities, terms, large } = values
  if (values.careless) {
    const other = Object.keys(values).find((name) => !CARELESS_FLAGS.includes(name))
    if (other !== undefined) throw new Error(`--careless cannot be combined with --${other}`)
    values.profile = CARELESS_PROFILE
  }
  const runsAmqp = values.amqp || /^(jobs|records|handlers)\b/.test(values.profile ?? '')
  const named = runsAmqp && !isAmqp(values.profile) ? `amqp ${values.profile ?? ''}`.trim() : values.profile
  const profile = isAmqp(named) && mixed ? `${named}, mixed` : named
  if (isAmqp(profile) && (queues || cuts || priorities || terms || large))
    throw new Error(
      `${values.amqp ? '--amqp' : 'this profile'} cannot be combined with --queues, --cuts, --priorities, --terms or --large`,
    )
  if (profile !== undefined && !isAmqp(profile) && !isProfile(profile))
    throw new Error(
      `there is no profile ${JSON.stringify(profile)}; the profiles are ${PROFILE_NAMES.join(', ')}, each also with any of ", moody", ", batches", ", queues", ", cuts", ", mixed", ", keys", ", priorities", ", terms", ", large" and ", finishes" appended`,
    )
  const rage = values.rage === undefined ? {} : { rage: whole(values.rage, 1) }
  if (values.seed !== undefined)
    return replay(
      whole(values.seed, 0),
      { profile, queues, cuts, mixed, priorities, terms, large, ...rage },
      values.trace,
    )
  if (values.trace !== undefined) throw new Error('--trace needs --seed: it writes the events of one seed')
  const hours = values.hours === undefined ? Number.POSITIVE_INFINITY : positive(values.hours)
  const seeds = whole(values.seeds, hours === Number.POSITIVE_INFINITY ? 100 : Number.MAX_SAFE_INTEGER)
  const stopAtFailure = values.first === true
  return await many({
    from: whole(values.from, 1),
    seeds,
    profile,
    queues,
    cuts,
    mixed,
    priorities,
    terms,
    large,
    limitMs: hours * HOUR_MS,
    stopAtFailure,
    ...jobs,
    ...rage,
  })
}

function whole(text: string | undefined, fallback: number): number {
  const value = text === undefined ? fallback : Number(text)
  if (!Number.isSafeInteger(value) || value < 0) throw new Error(`${JSON.stringify(text)} is not a whole number ≥ 0`)
  return value
}

function positive(text: string): number {
  const value = Number(text)
  if (!Number.isFinite(value) || value <= 0) throw new Error(`${JSON.stringify(text)} is not a number above 0`)
  return value
}

async function replay(seed: number, options: RunOptions, file: string | undefined): Promise<number> {
  const amqp = isAmqp(options.profile)
  if (amqp && file?.endsWith('.json')) throw new Error('a trace of --amqp is plain text, which the Lab cannot show')
  if (file !== undefined && !amqp) writeTrace(seed, options, file)
  const result = await runOne(seed, { ...options, trace: amqp })
  if (file !== undefined && amqp) writeFileSync(file, `${result.trace.join('\n')}\n`)
  if (result.failures.length > 0) for (const line of result.trace.slice(-TRACE_LINES)) console.log(line)
  if (!amqp) console.log(describeWeather(seed, options))
  console.log(describe(result))
  return result.failures.length > 0 ? 1 : 0
}

function writeTrace(seed: number, options: RunOptions, file: string): void {
  const { shiviz, recording } = runSeed(seed, { ...options, trace: true })
  if (file.endsWith('.json')) {
    writeFileSync(file, JSON.stringify(recording))
    console.log(`wrote ${recording.records.length} records to ${file}; drop it on the console's Lab to see the run`)
  } else {
    writeFileSync(file, `${shiviz.join('\n')}\n`)
    console.log(
      `wrote ${shiviz.length} events to ${file}; open it in ShiViz with this parser expression: ${SHIVIZ_PARSER}`,
    )
  }
}

/** The seed's weather, as JSON. */
function describeWeather(seed: number, options: RunOptions): string {
  const { slowLinks, ...weather } = drawWeather(seed, createRandom(seed), options.profile, options)
  return `weather ${JSON.stringify({ ...weather, rage: options.rage ?? weather.rage, slowLinks: [...slowLinks] })}`
}

/** What must happen in enough seeds. */
async function casesOf(plan: Plan): Promise<readonly string[]> {
  if (plan.profile === 'amqp jobs') return JOB_CASES
  if (plan.profile === 'amqp handlers') return (await import('./amqp/handlers/run.ts')).HANDLER_CASES
  if (plan.profile === 'amqp records') return (await import('./amqp/records/ledger.ts')).RECORD_CASES
  if (plan.profile === 'amqp conversion') return (await import('./amqp/conversion/ledger.ts')).CONVERSION_CASES
  if (plan.profile === 'amqp losses') return (await import('./amqp/losses/ledger.ts')).LOSS_CASES
  if (isAmqp(plan.profile)) return (await import('./amqp/run.ts')).AMQP_CASES
  // Jobs are erased only in weather without queues of its own (cuts/guests.ts).
  const ofCuts = [
    ...CUT_CASES,
    ...PIECE_CASES,
    ...(plan.queues || plan.priorities
      ? []
      : ['story of a job erased', 'line trimmed', 'result erased without its message', 'large step', ...END_CASES]),
  ]
  return [
    ...FAULT_KINDS,
    ...QUEUE_CASES,
    ...UPLOAD_CASES,
    ...(plan.priorities ? PRIORITY_CASES : []),
    ...(plan.terms ? TERM_CASES : []),
    ...(plan.terms && plan.cuts && !plan.queues && !plan.priorities ? ['channel deleted by a program'] : []),
    ...(plan.cuts ? ofCuts : []),
    ...(plan.mixed ? [...VERSION_CASES, ...KEY_CASES] : []),
  ]
}

async function many(plan: Plan): Promise<number> {
  const faults = new Map<string, number>((await casesOf(plan)).map((kind) => [kind, 0]))
  const sum = { seeds: 0, failed: 0, virtualMs: 0, positions: 0, acknowledged: 0, slowest: 0 }
  const begun = performance.now()
  await runSeeds(plan, (result) => {
    for (const [kind, times] of result.faults) faults.set(kind, (faults.get(kind) ?? 0) + times)
    sum.seeds++
    sum.virtualMs += result.virtualMs
    sum.positions += result.positions
    sum.acknowledged += result.acknowledged
    sum.slowest = Math.max(sum.slowest, result.wholeAfterMs)
    if (result.failures.length === 0) return
    sum.failed++
    const rage = plan.rage === undefined ? '' : ` --rage ${plan.rage}`
    for (const line of result.trace.slice(-TRACE_LINES)) console.log(line)
    console.log(
      `${describe(result)}\n  to replay it: npm run sim -- --seed ${result.seed} --profile '${result.profile}'${rage}`,
    )
    if (isAmqp(plan.profile)) return console.log('  to see all that happened: add --trace run.log')
    console.log("  to see it: add --trace run.json, and drop that file on the console's Lab")
  })
  const seconds = (performance.now() - begun) / 1000
  for (const [kind, times] of [...faults].sort()) if (times > 0) console.log(`  ${kind.padEnd(34)} ${times}`)
  const virtual = Math.round(sum.virtualMs / 1000)
  console.log(
    `${sum.seeds} seeds, ${sum.failed} failed; ${sum.positions} positions, ${sum.acknowledged} acknowledged; whole again after at most ${sum.slowest} ms`,
  )
  console.log(`${virtual} virtual seconds in ${seconds.toFixed(1)} s: ${Math.round(virtual / seconds)} per second`)
  const never = [...faults].filter(([, times]) => times === 0).map(([kind]) => kind)
  const lacking =
    [undefined, 'amqp', 'amqp jobs', 'amqp records', 'amqp handlers', 'amqp conversion'].includes(plan.profile) &&
    sum.seeds >= ENOUGH_SEEDS &&
    never.length > 0
  if (lacking) console.log(`these faults never happened: ${never.join(', ')}`)
  return sum.failed > 0 || lacking ? 1 : 0
}

const describe = ({ seed, profile, servers, failures, positions, acknowledged, wholeAfterMs }: Result): string => {
  const verdict =
    failures.length === 0 ? `whole after ${wholeAfterMs} ms` : `FAILED: ${failures.slice(0, 3).join('\n    ')}`
  return `seed ${seed} (${profile}, ${servers} servers): ${positions} positions, ${acknowledged} acknowledged, ${verdict}`
}

try {
  process.exitCode = await main()
} catch (error) {
  console.error(`${error instanceof Error ? error.message : error}\n${USAGE}`)
  process.exitCode = 1
}
