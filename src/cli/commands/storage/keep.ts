/** `compasso keep`: says how long, or how much, a channel or a file keeps. */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { count } from '../../../platform/logger/phrases.ts'
import { askPreview, askStorage } from '../../../platform/net/ask-storage.ts'
import { KEPT_FOR_A_WEEK, policyOfNewQueues } from '../../../platform/process/upkeep.ts'
import { ageOf, isLimit, POLICY_FILES, type PolicyFile, type RetentionPolicy } from '../../../protocol/storage.ts'
import type { AskedLimits, KeepPreview, KeepRequest, KeepTarget } from '../../../protocol/storage-tools.ts'
import { learnAmqpNames } from '../../cluster/amqp-names.ts'
import { misuse } from '../../failure.ts'
import { print, printJson, printTable } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { readAge, readSize, showAmount, showPolicy } from './amounts.ts'
import { ifUnknown, reachServers } from './asking.ts'
import { type Consent, describeRoom, once, requireConsent, YES_OPTION } from './consent.ts'
import { saySkipped } from './damage.ts'
import { confirmTime } from './time.ts'

export type KeepOptions = Consent & {
  default?: true
  fallback?: true
  file?: PolicyFile
  size?: number
  unset?: true
  confirmTime?: true
}

const HELP = `
The command says what the policy would remove for good, and asks. Jobs that a queue has not finished always stay. A new
policy replaces the old one, with both its age and its size. Without arguments, the command lists the policies.

The fallback covers channels, direct messages, plays and the records of logins. The default covers only channels. Both
replace the 7 days of new queues, and can shorten what AMQP queues keep.

An age has the unit h, d, w or y, and is at least 1h. A size has the unit kB, MB, GB or TB, or KiB, MiB, GiB or TiB.
Messages age only while servers run, so that a wrong clock removes nothing. After a long stop, use --confirm-time to
count the time of the stop as well.

In JSON, "rules" lists the policies. Each has "channel", "default", "fallback" or "file", and the limits "ms" and
"bytes", where 0 means none. "asked" marks a policy from keep_ms, "yields" one that a more generous default overrides,
"deletable" one that allows channel.delete, and "countsJobs" one whose size includes the results and histories of jobs.
A change prints "changed", and a "preview" of the lines and bytes that it removes.

Examples:
  ./compasso keep sensors 7d
  ./compasso keep emails 30d --size 2GB       whichever comes first
  ./compasso keep sensors --size 100MB
  ./compasso keep --fallback 7d               all that has no policy
  ./compasso keep --default 1y                also in spite of a shorter keep_ms
  ./compasso keep contracts forever           in spite of the fallback or the default
  ./compasso keep contracts --unset           the fallback or the default again
  ./compasso keep --file messages 90d         direct messages
  ./compasso keep --confirm-time
  ./compasso keep
`

export function addKeep(program: Command): void {
  program
    .command('keep')
    .description('Limit how long, or how much, a channel keeps.')
    .argument('[channel]', 'leave it out with --fallback, --default or --file')
    .argument('[age]', 'such as 12h, 7d or 1y; or forever')
    .option('--size <size>', 'keep only the newest messages, up to this size, such as 100MB', once(readSize))
    .option('--fallback', 'set the policy of everything for which nobody has chosen one')
    .option('--default', "set a policy for channels that also overrides a program's shorter one")
    .addOption(new Option('--file <name>', 'set the policy of a file').choices(POLICY_FILES).argParser(once(readFile)))
    .option('--unset', 'remove the policy')
    .addOption(
      new Option('--confirm-time', "confirm that the servers' clocks are right, after a jump or a long stop").conflicts(
        ['size', 'default', 'fallback', 'file', 'unset'],
      ),
    )
    .option(...YES_OPTION)
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async (_channel: unknown, _age: unknown, options: KeepOptions, { args }: Command) => {
      if (options.confirmTime && args.length > 0)
        throw misuse('--confirm-time is for all retention policies, so it takes no channel and no age')
      if (options.confirmTime) return confirmTime(options)
      const request = readKeep(args, options)
      await (request === null ? list(options) : keep(request, options))
    })
}

function readFile(text: string): PolicyFile {
  const file = POLICY_FILES.find((one) => text === one || text === `${one}.jsonl`)
  if (file !== undefined) return file
  throw new InvalidArgumentError(`Allowed choices are ${POLICY_FILES.join(', ')}. Channels have their own policies.`)
}

/** @returns null if the policies are to be listed @throws {Failure} */
export function readKeep(words: readonly string[], options: KeepOptions): KeepRequest | null {
  const { default: isDefault, fallback, file, size, unset, yes } = options
  if (words.length === 0 && [isDefault, fallback, file, size, unset, yes].every((one) => one === undefined)) return null
  const [flag, second] = [isDefault && '--default', fallback && '--fallback', file && '--file'].filter(Boolean)
  if (second !== undefined) throw misuse(`give ${flag} or ${second}, not both`)
  const other: KeepTarget | null = isDefault ? { default: true } : fallback ? { fallback } : file ? { file } : null
  if (other !== null && /^[\d.]+ (h|hours?|d|days?|w|weeks?|y|years?)$/i.test(words.join(' ')) && words.length > 1)
    throw misuse(`write the age as one word: ${words.join('')}`)
  if (other !== null && words.length > 1) throw misuse(`give a channel or ${flag}, not both`)
  const [channel = '', age] = other === null ? words : ['', ...words]
  if (other === null && channel.trim() === '') throw misuse('name a channel, or give --fallback, --default or --file')
  const target = other ?? { channel }
  if (unset) {
    if (age !== undefined || size !== undefined) throw misuse('--unset takes no age and no size')
    return { ...target, unset }
  }
  if (age === undefined && size === undefined) {
    const example = `${commandName()} keep ${file ? `--file ${file}` : (flag ?? 'CHANNEL')} 7d`
    throw misuse(`give an age, --size or --unset, as in ${example} — ${commandName()} keep lists the policies`)
  }
  if (age === 'forever' && size !== undefined) throw misuse('give forever or --size, not both')
  return { ...target, ms: age === undefined || age === 'forever' ? 0 : readAge(age), bytes: size ?? 0 }
}

async function keep(request: KeepRequest, options: Consent): Promise<void> {
  const servers = await reachServers()
  const asked = servers.ask((to, asking) => askPreview(to, 'keep', request, asking))
  const preview = await ('channel' in request ? asked.catch(ifUnknown('channel', request.channel)) : asked)
  await saySkipped(servers)
  await requireConsent(
    options,
    describe(preview),
    preview,
    'unset' in request ? 'Remove the retention policy?' : 'Set this retention policy?',
  )
  const reply = await servers.ask(
    (to, asking) => askStorage(to, 'keep', { ...request, ...preview.target }, asking),
    true,
  )
  if (options.json === true) return printJson({ changed: true, ...reply, preview })
  const done = reply.rule === null ? 'The retention policy is removed.' : 'The rule is set.'
  print(preview.lines === 0 ? done : `${done} The lines go in the background; see ${commandName()} storage.`)
}

function nameOf(target: KeepTarget): string {
  if ('channel' in target) return `Channel ${shownName(target.channel)}`
  if ('fallback' in target) return 'Each channel and file for which nobody has chosen a rule'
  return 'file' in target ? `The file ${target.file}.jsonl` : 'Each channel without a policy of its own'
}

function describe(preview: KeepPreview): string[] {
  const { target, rule: policy, lines, openJobs, heldBy, resumed, overridden, fallback, defaultRule } = preview
  const before = preview.followed ?? preview.before
  const { builtIn, coversAmqp } = preview
  const withoutOwn = builtIn === undefined ? 'follow the default' : `keep ${showPolicy(builtIn)}`
  const own = policy === null && 'channel' in target ? withoutOwn : `keep ${showPolicy(policy)}`
  const what = fallback === undefined ? own : `follow the fallback, and keep ${showPolicy(fallback)}`
  const later =
    isLimit(policy ?? fallback ?? builtIn) || resumed !== undefined ? ' yet; later, the oldest lines go for good' : ''
  return [
    `${nameOf(target)} will ${what}${before === null ? '' : ` (until now: ${showPolicy(before)})`}.`,
    ...(defaultRule === undefined
      ? []
      : [`Channels follow the default (${showPolicy(defaultRule)}) until ${commandName()} keep --default --unset.`]),
    ...(builtIn && !('channel' in target) ? [`But the channels of new queues will keep ${showPolicy(builtIn)}.`] : []),
    ...(coversAmqp ? ['It also limits the acked messages of AMQP queues.'] : []),
    ...(resumed === undefined ? [] : describeResumed(resumed)),
    ...(overridden === undefined ? [] : describeOverridden(overridden, policy)),
    lines === 0 ? `Nothing would go${later}.` : `${showAmount(preview)} would go now, for good.`,
    ...(openJobs > 0 ? [`${count(openJobs, 'open job')} would leave the history, but stay for the workers.`] : []),
    ...heldBy.map(
      ({ channel, queue }) =>
        `Queue ${shownName(queue)} pins more messages of ${shownName(channel)}, until it has done those jobs.`,
    ),
    ...describeRoom(preview),
  ]
}

function describeResumed({ count: all, channels }: AskedLimits): string[] {
  const named = channels.map(
    ({ channel, ms, bytes = 0 }) =>
      `Channel ${shownName(channel)} will keep ${showPolicy({ ms, bytes })}, as a program has asked with keep_ms.`,
  )
  const more = all - channels.length
  return more === 0 ? named : [...named, `The keep_ms of ${count(more, 'more channel')} will apply too.`]
}

/** Whether a channel takes only its size from the default, because its program has asked for a greater age. */
const outlastsDefault = (policy: RetentionPolicy | null): boolean => policy !== null && ageOf(policy) > policy.ms

function describeOverridden({ count: all, channels }: AskedLimits, policy: RetentionPolicy | null): string[] {
  const named = channels.map(({ channel, ms, bytes = 0 }) => {
    const applied = policy && { ...policy, leastMs: ms }
    const what = outlastsDefault(applied) ? `keep ${showPolicy(applied)}` : 'follow the default'
    return `Channel ${shownName(channel)} will ${what}, although a program has asked for ${showPolicy({ ms, bytes })}.`
  })
  const more = all - channels.length
  return [
    ...named,
    ...(more === 0 ? [] : [`The default will also override the keep_ms of ${count(more, 'more channel')}.`]),
    "The default removes no message that is younger than its channel's keep_ms.",
  ]
}

async function list({ json }: Consent): Promise<void> {
  const servers = await reachServers()
  const report = await servers.ask((to, asking) => askStorage(to, 'storage', { brief: true }, asking))
  const rules: (KeepTarget & RetentionPolicy)[] = [
    ...report.channels
      .flatMap(({ channel, rule: policy, isDefault, isFallback }) =>
        policy === null || policy.builtIn || isFallback || (isDefault && !outlastsDefault(policy))
          ? []
          : { channel, ...policy, ms: ageOf(policy) },
      )
      .sort((a, b) => (a.channel < b.channel ? -1 : 1)),
    ...(report.defaultRule === null ? [] : [{ default: true as const, ...report.defaultRule }]),
    ...report.files.flatMap(({ file, rule: policy, isFallback }) =>
      policy === null || isFallback ? [] : { file: file as PolicyFile, ...policy },
    ),
    ...(report.fallbackRule === undefined ? [] : [{ fallback: true as const, ...report.fallbackRule }]),
  ]
  if (json === true) return printJson({ rules, more: report.moreChannels })
  const hasBuiltIn = policyOfNewQueues(report)?.builtIn === true
  if (rules.length === 0) {
    const but = hasBuiltIn ? `, but ${KEPT_FOR_A_WEEK}` : ''
    return print(`There are no retention policies, so everything is kept${but}; see ${commandName()} keep --help.`)
  }
  await learnAmqpNames(report.channels.map(({ channel }) => channel))
  const label = (rule: KeepTarget): string => {
    if ('fallback' in rule) return 'all else (fallback)'
    if ('channel' in rule) return `channel ${shownName(rule.channel)}`
    return 'file' in rule ? `file ${rule.file}` : 'other channels'
  }
  printTable(
    ['policy for', 'keeps'],
    rules.map((rule) => [label(rule), showPolicy(rule)]),
  )
  if (report.moreChannels > 0) print(`and ${count(report.moreChannels, 'more channel')}`)
}
