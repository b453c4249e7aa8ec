/** `compasso keep --confirm-time`: lets lines age by time that no running server has measured. */
import { commandName } from '../../../platform/base/installation.ts'
import { askPreview, askStorage } from '../../../platform/net/ask-storage.ts'
import { describeJump, type TimePreview } from '../../../protocol/storage-tools.ts'
import { print, printJson } from '../../terminal/output.ts'
import { timeOf } from '../../terminal/reply.ts'
import { showAmount } from './amounts.ts'
import { reachServers } from './asking.ts'
import { type Consent, describeRoom, requireConsent } from './consent.ts'

export async function confirmTime(options: Consent): Promise<void> {
  const servers = await reachServers()
  const preview = await servers.ask((to, asking) => askPreview(to, 'time', {}, asking))
  await requireConsent(options, describe(preview), preview, 'Is this time right?')
  const { time, lines } = preview
  await servers.ask((to, asking) => askStorage(to, 'time', { time }, asking), true)
  if (options.json === true) return printJson({ changed: true, time, preview })
  print(`The time is confirmed.${lines === 0 ? '' : ` The lines go in the background; see ${commandName()} storage.`}`)
}

const describe = (preview: TimePreview): string[] => [
  ...(preview.jump === null ? [] : [`${describeJump(preview.jump).replace(/^t/, 'T')}.`]),
  `The servers' time is ${timeOf(preview.time)}.`,
  preview.lines === 0 ? 'Nothing would go yet.' : `${showAmount(preview)} would go now, for good.`,
  ...describeRoom(preview),
]
