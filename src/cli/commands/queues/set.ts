/**
 * `compasso queue set`: creates a queue, or changes its settings. The flags of the settings are derived from the table
 * in protocol/queue-settings.ts.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { RequestOf } from '../../../client/client.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { rangeOf, SETTINGS, type Setting } from '../../../protocol/queue-settings.ts'
import { secondsBetween, wholeBetween } from '../../arguments/numbers.ts'
import { request } from '../../cluster/session.ts'
import { JSON_OPTION, print, printJson } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { readAge } from '../storage/amounts.ts'

type Rate = { max: number; per_ms?: number }

/** Commander adds a member for each flag of a setting. */
type Options = {
  channel?: string
  from?: number | 'last'
  keep?: string
  replace?: true
  workflow?: true
  json?: true
  [flag: string]: unknown
}

/** The largest number that `wholeBetween` can read. */
const MAX_WHOLE = 1e15 - 1

const HELP = `
It creates the channel too, and is safe to repeat. Without --replace, settings that you leave out stay as they are.

Examples:
  ./compasso queue set emails
  ./compasso queue set emails --attempts 5 --lease 120
  ./compasso queue set emails --timeout 5m --rate 10/1s --concurrency 4
  ./compasso queue set exports --per-key 2 --dead-to failures
  ./compasso queue set emails --paused
  ./compasso queue set thumbnails --keep 7d --dead-keep 30d
  ./compasso queue set archive --channel sensors --serial
`

export const asMs = (seconds: number | undefined): number | undefined => seconds && Math.round(seconds * 1000)

export function addSet(queue: Command): void {
  const command = queue
    .command('set')
    .description('Create a queue, or change its settings.')
    .argument('<queue>')
    .option('--channel <channel>', "the channel whose messages are its jobs (default: the queue's name)")
    .option(
      '--from <position>',
      'where a new queue begins: after a position, or "last" (default: where one of its name was deleted, or 0)',
      readFrom,
    )
  for (const setting of SETTINGS) if (setting.kind !== 'switch') command.addOption(optionOf(setting))
  for (const setting of SETTINGS)
    if (setting.kind === 'switch')
      command.addOption(optionOf(setting)).option(setting.flag.replace('--', '--no-'), setting.helpForOff)
  command
    .option('--keep <age>', 'how long finished jobs stay, such as 30d; it cannot shorten a chosen time')
    .option('--workflow', 'for a new queue: its jobs are workflows')
    .option('--replace', 'reset the settings that you leave out, except for a pause')
    .option(...JSON_OPTION)
    .addHelpText('after', HELP)
    .action(async (name: string, options: Options) => {
      const reply = await request('queue.set', readSet(name, options))
      if (options.json === true) printJson(reply)
      else print(`queue ${escapeControls(shownName(name))} is set`)
    })
}

function optionOf(setting: Setting): Option {
  const initial = 'default' in setting ? setting.default : 0
  const shownInitial = setting.kind === 'duration' ? Number(initial) / 1000 : initial
  const option = new Option(setting.flag, initial ? `${setting.help} (for a new queue: ${shownInitial})` : setting.help)
  if (setting.kind === 'rate') return option.argParser(readRate)
  if (setting.kind !== 'count' && setting.kind !== 'duration') return option
  const { least, most, orZero } = rangeOf(setting)
  const min = orZero ? 0 : least
  return option.argParser(
    setting.kind === 'count' ? wholeBetween(min, Math.min(most, MAX_WHOLE)) : secondsBetween(min / 1000, most / 1000),
  )
}

/** What the request has for a flag that was given. */
function requestValueOf({ kind }: Setting, given: unknown): unknown {
  if (kind === 'duration') return asMs(given as number)
  if (kind === 'age') return given === '0' || given === 'forever' ? 0 : readAge(given as string)
  return given
}

export function readSet(name: string, options: Options): RequestOf<'queue.set'> {
  const { channel, from, keep, replace, workflow } = options
  const settings = SETTINGS.flatMap((setting) => {
    const given = options[new Option(setting.flag).attributeName()]
    return given === undefined ? [] : [[setting.name, requestValueOf(setting, given)]]
  })
  return {
    queue: name,
    channel,
    from,
    replace,
    ...(workflow && { workflow }),
    ...Object.fromEntries(settings),
    keep_ms: keep === undefined ? undefined : readAge(keep),
  }
}

function readFrom(text: string): number | 'last' {
  if (text === 'last') return text
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('it must be a position or "last".')
}

function readRate(text: string): Rate {
  if (text === '0') return { max: 0 }
  const [, max, time] = /^(\d{1,15})\/(.+)$/.exec(text) ?? []
  if (time === undefined) throw new InvalidArgumentError('it must be a number of jobs and a time, such as 10/1s, or 0.')
  const seconds = secondsBetween(0.001, LIMITS.ratePerMs / 1000)(/^[a-z]/.test(time) ? `1${time}` : time)
  return { max: Number(max), per_ms: asMs(seconds)! }
}
