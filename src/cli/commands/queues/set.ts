/** `compasso queue set`: makes a queue, or changes its settings. */
import { type Command, InvalidArgumentError } from 'commander'
import type { RequestOf } from '../../../client/client.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { secondsBetween, wholeBetween } from '../../arguments/numbers.ts'
import { request } from '../../cluster/session.ts'
import { JSON_OPTION, print, printJson } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { readAge } from '../storage/amounts.ts'

type Rate = { max: number; per_ms?: number }

type Options = {
  channel?: string
  from?: number | 'last'
  lease?: number
  attempts?: number
  backoff?: number
  serial?: boolean
  limit?: number
  paused?: boolean
  keep?: string
  timeout?: number
  rate?: Rate
  concurrency?: number
  perKey?: number
  deadTo?: string
  deadKeep?: string
  replace?: true
  json?: true
}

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
  const { least, most } = LIMITS.leaseMs
  queue
    .command('set')
    .description('Create a queue, or change its settings.')
    .argument('<queue>')
    .option('--channel <channel>', "the channel whose messages are its jobs (default: the queue's name)")
    .option('--from <position>', 'where a new queue begins: after a position, or "last" (default: 0)', readFrom)
    .option(
      '--lease <seconds>',
      'a worker that is silent for this long loses its jobs (for a new queue: 30)',
      secondsBetween(least / 1000, most / 1000),
    )
    .option(
      '--attempts <number>',
      'after so many attempts a job is dead; 0 for no limit (for a new queue: 15)',
      wholeBetween(0, 1_000_000),
    )
    .option(
      '--backoff <seconds>',
      'the pause after a failure, doubled each time (for a new queue: 1)',
      secondsBetween(0, 3600),
    )
    .option('--limit <jobs>', 'refuse further jobs while so many are open; 0 for no limit', wholeBetween(0, 1e15 - 1))
    .option(
      '--timeout <seconds>',
      'an attempt fails after this time; 0 for no limit',
      secondsBetween(0, LIMITS.timeoutMs.most / 1000),
    )
    .option(
      '--rate <jobs/time>',
      'hand out at most so many jobs in that time, such as 10/1s or 500/1h; 0 for no limit',
      readRate,
    )
    .option('--concurrency <jobs>', 'lease at most so many jobs at once; 0 for no limit', wholeBetween(0, 1e15 - 1))
    .option(
      '--per-key <jobs>',
      'let keys take turns, each with up to so many jobs at once; 0 turns it off',
      wholeBetween(0, 1_000_000),
    )
    .option('--dead-to <channel>', 'report each dead job as a job in this channel; "" turns it off')
    .option('--dead-keep <age>', 'drop a dead job this long after its death, such as 30d; 0 or "forever" turns it off')
    .option('--serial', 'run all jobs one after the other, in order')
    .option('--no-serial', 'run jobs with different keys at the same time')
    .option('--paused', 'give workers no jobs')
    .option('--no-paused', 'give workers jobs again')
    .option('--keep <age>', 'how long the channel keeps its messages, such as 7d; for a new one, or to lengthen that')
    .option('--replace', 'reset the settings that you leave out, except for a pause')
    .option(...JSON_OPTION)
    .addHelpText('after', HELP)
    .action(async (name: string, options: Options) => {
      const reply = await request('queue.set', readSet(name, options))
      if (options.json === true) printJson(reply)
      else print(`queue ${escapeControls(shownName(name))} is set`)
    })
}

export function readSet(name: string, options: Options): RequestOf<'queue.set'> {
  const { lease, backoff, timeout, keep, perKey, deadTo, deadKeep, json: _, ...settings } = options
  return {
    queue: name,
    ...settings,
    lease_ms: asMs(lease),
    backoff_ms: asMs(backoff),
    timeout_ms: asMs(timeout),
    per_key: perKey,
    dead_to: deadTo,
    dead_keep_ms: deadKeep === undefined ? undefined : readDeadKeep(deadKeep),
    keep_ms: keep === undefined ? undefined : readAge(keep),
  }
}

const readDeadKeep = (text: string): number => (text === '0' || text === 'forever' ? 0 : readAge(text))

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
