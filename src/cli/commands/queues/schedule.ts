/** `compasso schedule …` and `compasso schedules`. */

import type { Command } from 'commander'
import type { Client } from '../../../client/client.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { quote } from '../../../protocol/errors.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import type { ScheduleView } from '../../../services/queues/schedules/list.ts'
import { secondsBetween, wholeBetween } from '../../arguments/numbers.ts'
import { whyEmpty } from '../../cluster/rights.ts'
import { request, withClient } from '../../cluster/session.ts'
import { Failure, misuse } from '../../failure.ts'
import { JSON_OPTION, print, printJson, printTable, say } from '../../terminal/output.ts'
import { readPayload } from '../../terminal/payloads.ts'
import { timeOf } from '../../terminal/reply.ts'
import { asMs } from './set.ts'

type Options = { json?: true }
type SetOptions = Options & {
  cron?: string
  every?: number
  timezone?: string
  key?: string
  priority?: number
  overlap: boolean
  paused?: boolean
}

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
    .option('--key <key>', "its jobs' key: they run in order, and a dead one holds back the rest")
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
      .option(...JSON_OPTION)
      .addHelpText('after', `\nExamples:\n  ./compasso schedule ${verb} digest\n`)
      .action((name: string, options: Options) => withClient((client) => setPaused(client, name, paused, options)))
  schedule
    .command('delete')
    .description('Delete a schedule. Its jobs stay.')
    .argument('<schedule>')
    .option(...JSON_OPTION)
    .addHelpText('after', '\nExamples:\n  ./compasso schedule delete digest\n')
    .action(async (name: string, { json }: Options) => {
      const reply = await request('schedule.delete', { schedule: name })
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
  { every, json, overlap, ...options }: SetOptions,
): Promise<void> {
  if ((every === undefined) === (options.cron === undefined))
    throw misuse('give either --cron or --every; schedule pause and schedule resume need neither')
  const payload = readPayload(typed ?? 'null')
  const reply = await request('schedule.set', {
    schedule,
    channel,
    payload,
    every_ms: asMs(every),
    ...options,
    ...(!overlap && { overlap }),
  })
  if (json === true) return printJson(reply)
  print(`schedule ${escapeControls(schedule)} is set`)
  // Servers of older releases name no times.
  if ((reply.times as number[] | undefined)?.length === 0)
    print('  it has no next time: it is paused, or its last time has passed')
  for (const time of (reply.times ?? []) as number[]) print(`  ${showTime(time, options.timezone ?? 'UTC')}`)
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

async function setPaused(client: Client, name: string, paused: boolean, { json }: Options): Promise<void> {
  const found = (await readSchedules(client)).find(({ schedule }) => schedule === name.normalize())
  if (found === undefined)
    throw new Failure(`there is no schedule ${quote(name)} — ${commandName()} schedules lists them`)
  const { next, last, job, owner, problem, ...settings } = found
  const reply = await client.call('schedule.set', { ...settings, paused })
  if (json === true) printJson(reply)
  else print(`schedule ${escapeControls(name)} is ${paused ? 'paused' : 'running'}`)
}

export async function readSchedules(client: Client): Promise<ScheduleView[]> {
  const schedules: ScheduleView[] = []
  for (let after: string | null = null; ; ) {
    const page: { schedules: ScheduleView[]; next: string | null } = await client.call('schedules', { after })
    schedules.push(...page.schedules)
    after = page.next
    if (after == null) return schedules
  }
}

async function list(client: Client, { json }: Options): Promise<void> {
  const schedules = await readSchedules(client)
  if (json === true) return printJson({ schedules })
  const none = `there are no schedules — ${commandName()} schedule set makes one`
  if (schedules.length === 0) return say(await whyEmpty(client, 'schedules', none))
  const hasOwners = schedules.some(({ owner }) => owner !== undefined)
  printTable(
    ['schedule', 'channel', 'times', 'next', 'last', 'job', ...(hasOwners ? ['owner'] : [])],
    schedules.map((one) => [...rowOf(one), ...(hasOwners ? [one.owner?.name ?? ''] : [])]),
  )
  for (const { schedule, problem } of schedules)
    if (problem !== undefined) print(escapeControls(`! ${schedule}: ${problem.description}`))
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
    channel,
    times,
    paused ? 'paused' : timeOf(next ?? undefined),
    timeOf(last ?? undefined),
    String(job ?? ''),
  ]
}
