/** `compasso erase`: removes a message, a key, a channel, a schedule or a user, and prints the receipt. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { askPreview, askStorage } from '../../../platform/net/ask-storage.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import type { Subject } from '../../../protocol/storage.ts'
import type { ErasePreview, ErasureReply, FoundMessage } from '../../../protocol/storage-tools.ts'
import { streamKeeps } from '../../../protocol/storage-tools.ts'
import { secondsBetween, wholeBetween } from '../../arguments/numbers.ts'
import { Failure, misuse } from '../../failure.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { shownName } from '../../terminal/queue-names.ts'
import { timeOf } from '../../terminal/reply.ts'
import { showAmount } from './amounts.ts'
import { ifUnknown, Refused, reachServers, type Servers } from './asking.ts'
import { type Consent, describeRoom, once, requireConsent, YES_OPTION } from './consent.ts'
import { saySkipped } from './damage.ts'
import { describeReceipt, TEXTS_WARNING } from './receipt.ts'

export type EraseOptions = Consent & {
  message?: number
  channel?: string
  key?: string
  schedule?: string
  user?: string
  status?: number
  wait?: number
  filesOnly?: true
}

const WAIT_SECONDS = 10
const LOOK_MS = 200

const HELP = `
Shows what would be erased, and asks. The lines vanish for good: from all reads at once, and soon after from all
servers' files. The receipt shows each server's progress, and the copies that the cluster cannot reach, such as backups.
--json prints the receipt with "changed" and "preview". The erasure continues if this command ends.

A message's position is the number after # in the output of history.

Examples:
  ./compasso erase --message 812
  ./compasso erase --channel samba
  ./compasso erase --channel emails --key customer-42
  ./compasso erase --schedule reminder-42
  ./compasso erase --channel emails --schedule nightly
  ./compasso erase --user maria --yes
  ./compasso erase --status 90412
`

export function addErase(program: Command): void {
  const position = once(wholeBetween(1, 1e15 - 1))
  program
    .command('erase')
    .description('Remove a message, a key, a channel, a schedule or a user for good.')
    .option('--message <position>', 'a message in a channel, or a direct message', position)
    .option('--channel <channel>', 'a channel, with its messages and its queues', once(String))
    .option('--key <key>', 'with --channel: only the messages with this key', once(String))
    .option(
      '--schedule <name>',
      'a schedule, also a deleted one, with its payloads and its jobs; --channel says whose',
      once(String),
    )
    .option('--user <name>', 'a user, with all that was sent by or to that user', once(String))
    .option('--status <erasure>', 'erase nothing, and print the receipt of an earlier erasure', position)
    .option(
      '--wait <seconds>',
      `how long to wait for the running servers (default: ${WAIT_SECONDS}; with --status, 0)`,
      secondsBetween(0, 86_400),
    )
    .option('--files-only', "on RabbitMQ: erase from the servers' files, although the stream keeps everything")
    .option(...YES_OPTION)
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async (options: EraseOptions) => {
      const subject = readSubject(options)
      const servers = await reachServers()
      if (subject !== null) return erase(servers, subject, options)
      const receipt = await follow(servers, await askReceipt(servers, options.status!), options.wait ?? 0)
      show(servers, receipt, options)
    })
}

/** @returns null for `--status` @throws {Failure} */
export function readSubject({ message, channel, key, schedule, user, status }: EraseOptions): Subject | null {
  if (key !== undefined && channel === undefined) throw misuse('--key needs --channel')
  if (key !== undefined && schedule !== undefined) throw misuse('give only one of --key and --schedule')
  const given = [message, schedule ?? channel, user, status].filter((one) => one !== undefined).length
  if (given !== 1)
    throw misuse(
      `give ${given === 0 ? '' : 'only '}one of --message, --channel, --schedule, --user and --status — ${commandName()} erase --help`,
    )
  if (message !== undefined) return { kind: 'message', message }
  if (schedule !== undefined) return { kind: 'schedule', schedule, ...(channel !== undefined && { channel }) }
  if (user !== undefined) return { kind: 'user', user }
  if (channel === undefined) return null
  return key === undefined ? { kind: 'channel', channel } : { kind: 'key', channel, key }
}

async function erase(servers: Servers, subject: Subject, options: EraseOptions): Promise<void> {
  const scope = options.filesOnly === true ? { files_only: true } : {}
  let asked = servers.ask((to, asking) => askPreview(to, 'erase', { ...subject, ...scope }, asking))
  if (subject.kind === 'user') asked = asked.catch(ifUnknown('user', subject.user))
  else if ('channel' in subject) asked = asked.catch(ifUnknown('channel', subject.channel))
  const preview = await asked.catch(nameTheFlag)
  await saySkipped(servers)
  await requireConsent(options, describe(preview), preview, 'Erase this for good?')
  const first = await servers.ask(
    (to, asking) => askStorage(to, 'erase', { ...preview.subject, ...scope }, asking),
    true,
  )
  show(servers, await follow(servers, first, options.wait ?? WAIT_SECONDS), options, { changed: true, preview })
}

function nameTheFlag(error: unknown): never {
  throw error instanceof Refused && error.kind === 'needs_files_only' ? new Failure(streamKeeps('--files-only')) : error
}

function nameOf(subject: Subject): string {
  if (subject.kind === 'message') return `message #${subject.message}`
  if (subject.kind === 'key') return `the messages with the key ${subject.key} in channel ${shownName(subject.channel)}`
  if (subject.kind === 'channel') return `channel ${shownName(subject.channel)}, with all its messages`
  if (subject.kind === 'schedule') {
    const where =
      subject.channel === undefined ? 'every channel that has had it' : `channel ${shownName(subject.channel)}`
    return `schedule ${subject.schedule}, with its payloads and all its jobs, in ${where}`
  }
  return `user ${subject.user}, with password, profile, playlists and all messages from or to that user`
}

function describeMessage({ time, user, src = user, channel, dst }: FoundMessage): string {
  const parts = [src && `by ${src}`, channel && `in channel ${channel}`, dst && `to ${dst}`, `at ${timeOf(time)}`]
  return `It was sent ${parts.filter(Boolean).join(' ')}.`
}

const describeUnclaimed = (jobs: number): string =>
  `So would the outcomes of ${jobs === 1 ? '1 job' : `${jobs} jobs`} whose messages have expired, because nothing says whose they were.`

const describe = (preview: ErasePreview): string[] => [
  `This erases ${nameOf(preview.subject)}.`,
  ...(preview.found === undefined ? [] : [describeMessage(preview.found)]),
  `${showAmount(preview)} would go, for good.`,
  ...(preview.unclaimed === undefined ? [] : [describeUnclaimed(preview.unclaimed)]),
  'The workflow steps and dead_to reports of an erased job go with it.',
  ...(preview.queues.length === 0 ? [] : [`These queues go too, with all jobs: ${preview.queues.join(', ')}.`]),
  ...describeRoom(preview),
]

const askReceipt = (servers: Servers, erasure: number): Promise<ErasureReply> =>
  servers.ask((to, asking) => askStorage(to, 'erasure', { erasure }, asking))

const runningOf = (servers: Servers): Map<number, boolean> =>
  new Map(servers.rows().map(({ rank, status }) => [rank, status !== null]))

/** Waits until every running server is clean. The erasure is under way, so no error may hide its number. */
async function follow(servers: Servers, first: ErasureReply, seconds: number): Promise<ErasureReply> {
  let receipt = first
  const isAtWork = (): boolean =>
    receipt.state === 'hidden' || receipt.waiting.some((rank) => runningOf(servers).get(rank))
  for (const until = performance.now() + 1000 * seconds; isAtWork() && performance.now() < until;) {
    await sleep(LOOK_MS)
    receipt = await askReceipt(servers, first.erasure).catch(() => receipt)
  }
  return receipt
}

function show(servers: Servers, receipt: ErasureReply, { json }: Consent, more: object = {}): void {
  if (json === true) printJson({ ...receipt, ...more })
  else print(describeReceipt(receipt, runningOf(servers)).map(escapeControls).join('\n'))
  if (receipt.logsTexts) say(TEXTS_WARNING)
}
