/** `compasso storage`: what the files and channels hold, their policies, and the erasures. */

import type { Command } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { count } from '../../../platform/logger/phrases.ts'
import { askStorage } from '../../../platform/net/ask-storage.ts'
import { keeperOf, showBytes } from '../../../protocol/display/files.ts'
import { isUnchosen } from '../../../protocol/storage.ts'
import type { ChannelReport, FileReport, Oldest, StorageReport } from '../../../protocol/storage-tools.ts'
import { learnAmqpNames } from '../../cluster/amqp-names.ts'
import { print, printJson, tableOf } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'
import { showPolicy } from './amounts.ts'
import { reachServers } from './asking.ts'
import { showProgress } from './receipt.ts'

const SHOWN_CHANNELS = 20
const SHOWN_RECEIPTS = 5

const KEEPS = { channels: 'as its channels', servers: 'what the servers need' }

const HELP = `
The size of a file is what it takes on one server's disk, with its segments in the archive. The size of a channel is
that of its messages which have not expired, so it leaves out old dead jobs.

Examples:
  ./compasso storage
  ./compasso storage --all
  ./compasso storage --json
`

export function addStorageReport(program: Command): void {
  program
    .command('storage')
    .description('Show what the files and channels contain, their retention policies, and the erasures.')
    .option('--all', `show up to 1,000 channels instead of the ${SHOWN_CHANNELS} largest, and older erasures`)
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async ({ all, json }: { all?: true; json?: true }) => {
      const servers = await reachServers()
      const report = await servers.ask((to, asking) => askStorage(to, 'storage', { fresh: true }, asking))
      if (json === true) return printJson(report)
      await learnAmqpNames(report.channels.map(({ channel }) => channel))
      const parts = [summary(report), fileTable(report), channels(report, all === true), erasures(report, all === true)]
      print(parts.flatMap((lines) => (lines.length === 0 ? [] : lines.join('\n'))).join('\n\n'))
    })
}

function summary({ rank, files, freeBytes, diskFull, base, agreed, cut }: StorageReport): string[] {
  const stored = showBytes(files.reduce((sum, { bytes }) => sum + bytes, 0))
  const lines = [`server ${rank}: ${stored} stored, ${showBytes(freeBytes)} free`]
  if (diskFull) lines.push(`the disk is full but for its reserve, so producers wait; ${commandName()} keep frees space`)
  if (base !== null) lines.push(`last compaction: ${base.cut}, at position ${base.position}`)
  if (agreed > (base?.cut ?? 0))
    lines.push(`compaction ${agreed} is agreed, and this server has not switched to its snapshot yet`)
  if (cut !== null)
    lines.push(
      `compaction ${cut.cut} of ${timeOf(cut.time)}: built by ${cut.built.length} of ${cut.ranks.length} servers`,
    )
  return lines
}

const showOldest = (oldest: Oldest | null): string => (oldest === null ? '' : timeOf(oldest.time).slice(0, 16))

function showKept(file: string, policy: FileReport['rule']): string {
  const keeper = keeperOf(file, policy)
  return keeper === 'policy' ? showPolicy(policy) : KEEPS[keeper]
}

export function fileTable(report: Pick<StorageReport, 'files'>): string[] {
  const row = ({ file, bytes, lines, pieces, oldest, rule: policy }: FileReport): (string | number)[] => [
    file,
    showBytes(bytes),
    lines ?? '',
    pieces,
    showOldest(oldest),
    showKept(file, policy),
  ]
  const rows = report.files
    .filter(({ bytes, rule: policy, isFallback }) => bytes > 0 || (policy !== null && !isFallback))
    .map(row)
  return rows.length === 0 ? [] : tableOf(['file', 'size', 'lines', 'segments', 'oldest', 'keeps'], rows)
}

function channels(report: StorageReport, isAll: boolean): string[] {
  const { channels: all, moreChannels, defaultRule, fallbackRule, historyBound } = report
  const hasBound = historyBound !== undefined && all.some(({ rule }) => isUnchosen(rule))
  const row = ({
    channel,
    bytes,
    lines,
    oldest,
    rule: policy,
    isDefault,
    isFallback,
    heldBy,
  }: ChannelReport): (string | number)[] => [
    shownName(channel),
    showBytes(bytes),
    lines,
    showOldest(oldest),
    `${showPolicy(policy)}${isDefault && policy !== null ? ' (default)' : isFallback ? ' (fallback)' : ''}${heldBy === null ? '' : `; queue ${shownName(heldBy)} pins older messages`}`,
  ]
  const shown = all.filter(({ heldBy }, index) => isAll || index < SHOWN_CHANNELS || heldBy !== null)
  const more = all.length - shown.length + moreChannels
  return [
    ...(shown.length === 0 ? [] : tableOf(['channel', 'size', 'messages', 'oldest', 'keeps'], shown.map(row))),
    ...(more === 0 ? [] : [`and ${count(more, 'more channel')}`]),
    ...(hasBound ? [`finished jobs without a chosen policy may take ${showBytes(historyBound)} in all`] : []),
    ...(defaultRule === null ? [] : [`the default is to keep ${showPolicy(defaultRule)}`]),
    ...(fallbackRule === undefined ? [] : [`the fallback is to keep ${showPolicy(fallbackRule)}`]),
  ]
}

function erasures({ erasures: all }: StorageReport, isAll: boolean): string[] {
  const rows = all
    .filter(({ state }, index) => isAll || index < SHOWN_RECEIPTS || state !== 'complete')
    .map((one) => [String(one.erasure), one.kind, timeOf(one.time), one.lines ?? '', showProgress(one)])
  if (rows.length === 0) return []
  return [
    ...tableOf(['erasure', 'of a', 'since', 'lines', 'state'], rows),
    `${commandName()} erase --status NUMBER prints a receipt`,
  ]
}
