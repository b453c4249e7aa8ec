/** `compasso schedule …` and `compasso schedules`. */

import { type Command, Option } from 'commander'
import type { Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { describeNamesakes, quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { ScheduleView } from '../../../services/queues/schedules/list.ts'
import { secondsBetween, wholeBetween } from '../../arguments/numbers.ts'
import { learnAmqpNames } from '../../cluster/amqp-names.ts'
import { whyEmpty } from '../../cluster/rights.ts'
import { request, withClient } from '../../cluster/session.ts'
import { Failure, misuse } from '../../failure.ts'
import { JSON_OPTION, print, printJson, printTable, say } from '../../terminal/output.ts'
import { readPayload } from '../../terminal/payloads.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'
import { asMs } from './set.ts'

type Options = { json?: true }
type NamingOptions = Options & { channel?: string }
type SetOptions = Options & {
  cron?: string
  every?: number
  timezone?: string
  key?: string
  priority?: number
  overlap: boolean
  dedupe?: string
  dedupeUntil?: 'taken' | 'closed'
  paused?: boolean
}

const CHANNEL_OPTION = ['--channel <channel>', 'its channel; needed if several have a schedule with this name'] as const

const EXAMPLES = `
Examples:
  ./compasso schedule set digest emails '{"to": "all"}' --cron '0 7 * * *' --timezone America/Sao_Paulo
  ./compasso schedule set ping checks --every 30s --no-overlap
`

const SET_HELP = `
Prints the next three runs. The command is safe to repeat: setting a schedule again with the same times keeps its next
run, and does not resume a paused schedule. All other settings are replaced. See docs/guide/schedules.md.
${EXAMPLES}`

export function addSchedules(program: Command): void {
  const schedule = program
    .command('schedule')
    .description('Create, change, pause or delete a schedule, which adds jobs at fixed times.')
    .addHelpText('after', EXAMPLES)
  const { least, most } = LIMITS.everyMs
  schedule
    .command('set')
    .description('Create or change a schedule.')
    .argument('<schedule>')
    .argument('<channel>', 'a channel that has a queue')
    .argument('[payload]', 'a JSON value (default: null)')
    .option('--cron <expression>', "its times, such as '0 7 * * *'; a sixth field in front has the seconds")
    .option('--timezone <name>', "the expression's time zone (default: UTC)")
    .option(
      '--every <seconds>',
      'instead of --cron: its period, such as 30 or 5m',
      secondsBetween(least / 1000, most / 1000),
    )
    .option('--no-overlap', 'add no job until the last one is finished or dead')
    .addOption(
      new Option('--dedupe-until <end>', 'name its jobs until then, and add none while the name is in use').choices([
        'taken',
        'closed',
      ]),
    )
    .option('--dedupe <name>', "with --dedupe-until: its jobs' name (default: the schedule's name)")
    .option('--key <key>', "its jobs' key: they run in order, and a dead one blocks the rest")
    .option('--priority <0-255>', "its jobs' priority", wholeBetween(0, LIMITS.priority))
    .option('--paused', 'add no jobs')
    .option('--no-paused', 'add jobs again')
    .option(...JSON_OPTION)
    .addHelpText('after', SET_HELP)
    .action(set)
  for (const [verb, paused] of [
    ['pause', true],
    ['resume', false],
  ] as const)
    schedule
      .command(verb)
      .description(
        paused ? 'Pause a schedule. Runs that fall due meanwhile are skipped.' : 'Resume a schedule from its next run.',
      )
      .argument('<schedule>')
      .option(...CHANNEL_OPTION)
      .option(...JSON_OPTION)
      .addHelpText('after', `\nExamples:\n  ./compasso schedule ${verb} digest\n`)
      .action((name: string, options: NamingOptions) =>
        withClient((client) => setPaused(client, name, paused, options)),
      )
  schedule
    .command('delete')
    .description('Delete a schedule. Its jobs stay.')
    .argument('<schedule>')
    .option(...CHANNEL_OPTION)
    .option(...JSON_OPTION)
    .addHelpText('after', '\nExamples:\n  ./compasso schedule delete digest\n')
    .action(async (name: string, { json, channel }: NamingOptions) => {
      const reply = await request('schedule.delete', { schedule: name, channel })
      if (json === true) printJson(reply)
      else print(`schedule ${escapeControls(name)} has been deleted`)
    })
  program
    .command('schedules')
    .description('List the schedules, with their next times.')
    .option('--json', 'print JSON: {"schedules": […]}, with their payloads')
    .addHelpText('after', '\nExamples:\n  ./compasso schedules\n')
    .action((options: Options) => withClient((client) => list(client, options)))
}

async function set(
  schedule: string,
  channel: string,
  typed: string | undefined,
  { every, json, overlap, dedupeUntil, ...options }: SetOptions,
): Promise<void> {
  if ((every === undefined) === (options.cron === undefined))
    throw misuse('give either --cron or --every; schedule pause and schedule resume need neither')
  if (options.dedupe !== undefined && dedupeUntil === undefined) throw misuse('--dedupe needs --dedupe-until')
  const payload = readPayload(typed ?? 'null')
  const reply = await request('schedule.set', {
    schedule,
    channel,
    payload,
    every_ms: asMs(every),
    ...options,
    ...(dedupeUntil && { dedupe_until: dedupeUntil }),
    ...(!overlap && { overlap }),
  })
  if (json === true) return printJson(reply)
  print(`schedule ${escapeControls(schedule)} is set`)
  const times = reply.times as number[]
  if (times.length === 0) print('  it has no next time: it is paused, or its last time has passed')
  for (const time of times) print(`  ${showTime(time, options.timezone ?? 'UTC')}`)
  const problem = reply.problem as ScheduleView['problem']
  if (problem !== undefined)
    say(`the schedule is ambiguous, so check its times: ${escapeControls(problem.description)}`)
}

/** The weekday and the offset show a mistake in the expression or the zone. */
function showTime(time: number, timeZone: string): string {
  const date = new Date(time)
  try {
    const named = date.toLocaleString('en-US', { timeZone, weekday: 'short', timeZoneName: 'longOffset' })
    return `${named.slice(0, 3)} ${date.toLocaleString('sv-SE', { timeZone })} UTC${/[+-](?!00:00)[\d:]+/.exec(named) ?? ''}`
  } catch {
    // This Node.js may lack a zone that the server knows.
    return date.toUTCString()
  }
}

async function setPaused(
  client: Client,
  name: string,
  paused: boolean,
  { json, channel }: NamingOptions,
): Promise<void> {
  const named = (await readSchedules(client, channel)).filter(({ schedule }) => schedule === name.normalize())
  const channels = named.map((one) => one.channel)
  if (named.length > 1) throw new Failure(`${describeNamesakes(name, channels)}, with --channel`)
  const [found] = named
  if (found === undefined)
    throw new Failure(`there is no schedule ${quote(name)} — ${commandName()} schedules lists them`)
  const { next, last, job, owner, problem, ...settings } = found
  const reply = await client.call('schedule.set', { ...settings, paused })
  if (json === true) return printJson(reply)
  // A resume takes a schedule over from a key that was removed, but not from one that is lost.
  const after = paused || problem?.reason !== 'no_right' ? [] : await readSchedules(client, found.channel)
  const stop = after.find((one) => one.schedule === found.schedule && one.problem?.reason === 'no_right')?.problem
  const state = paused ? 'paused' : stop === undefined ? 'running' : `not paused, but ${stop.description}`
  print(escapeControls(`schedule ${name} is ${state}`))
}

export async function readSchedules(client: Client, channel?: string): Promise<ScheduleView[]> {
  const schedules: ScheduleView[] = []
  for (let after: string | null = null; ;) {
    const page: { schedules: ScheduleView[]; next: string | null } = await client.call('schedules', { after, channel })
    schedules.push(...page.schedules)
    after = page.next
    if (after == null) return schedules
  }
}

/** @returns a function that names one of these schedules, with its channel if another has the same name */
export function labelsAmong(all: readonly ScheduleView[]): (one: ScheduleView) => string {
  const counts = new Map<string, number>()
  for (const { schedule } of all) counts.set(schedule, (counts.get(schedule) ?? 0) + 1)
  return ({ schedule, channel }) => (counts.get(schedule) === 1 ? schedule : `${schedule} (${shownName(channel)})`)
}

async function list(client: Client, { json }: Options): Promise<void> {
  const schedules = await readSchedules(client)
  if (json === true) return printJson({ schedules })
  await learnAmqpNames(schedules.map(({ channel }) => channel))
  const none = `there are no schedules — ${commandName()} schedule set makes one`
  if (schedules.length === 0) return say(await whyEmpty(client, 'schedules', none))
  const hasOwners = schedules.some(({ owner }) => owner !== undefined)
  printTable(
    ['schedule', 'channel', 'times', 'next', 'last', 'job', ...(hasOwners ? ['owner'] : [])],
    schedules.map((one) => [...rowOf(one), ...(hasOwners ? [one.owner?.name ?? ''] : [])]),
  )
  const labelOf = labelsAmong(schedules)
  for (const one of schedules)
    if (one.problem !== undefined) print(escapeControls(`! ${labelOf(one)}: ${one.problem.description}`))
}

function rowOf({
  schedule,
  channel,
  cron,
  timezone,
  every_ms: everyMs,
  paused,
  next,
  last,
  job,
}: ScheduleView): string[] {
  const times = everyMs === undefined ? `${cron} (${timezone})` : `every ${everyMs / 1000} s`
  return [
    schedule,
    shownName(channel),
    times,
    paused ? 'paused' : timeOf(next ?? undefined),
    timeOf(last ?? undefined),
    String(job ?? ''),
  ]
}
