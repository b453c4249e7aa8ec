/** `compasso damage`: lists the lines that were given up as damaged, and ends the warnings of them. */
import type { Command } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { askStorage } from '../../../platform/net/ask-storage.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { type Discard, describeDiscard } from '../../../protocol/discards.ts'
import { describeLosses, type Loss, unacknowledged } from '../../../protocol/losses.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { timeOf } from '../../terminal/reply.ts'
import { reachServers, type Servers } from './asking.ts'

const HELP = `
The servers give up lines only if none of them has a good copy. The jobs of those lines are dead with the error
"damaged". Add them again from their source, as the command says, and drop the dead ones. It also lists the unreadable
last writes that a start has discarded after a crash, which raise no warning.

Examples:
  ./compasso damage
  ./compasso damage --acknowledge
`

type DamageOptions = { acknowledge?: true; json?: true }

export function addDamage(program: Command): void {
  program
    .command('damage')
    .description('List the lines that were lost to damage, or end the warnings of them.')
    .option('--acknowledge', 'end the alert and the warnings of the listed losses')
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async ({ acknowledge, json }: DamageOptions) => {
      const servers = await reachServers()
      let losses = await askLosses(servers)
      const newest = unacknowledged({ losses }).at(-1)
      if (acknowledge && newest !== undefined) {
        await servers.ask((to, asking) => askStorage(to, 'damage', { acknowledge: newest.n }, asking), true)
        losses = losses.map((loss) => ({ ...loss, isAcknowledged: true }))
      }
      const discards = await askDiscards(servers)
      if (json) return printJson({ losses, ...(discards.length > 0 && { discards }) })
      const lines = [
        ...losses.map(describeLoss),
        ...discards.map((one) => `${timeOf(one.time)}  ${describeDiscard(one, Number.POSITIVE_INFINITY)}`),
      ]
      print(lines.length === 0 ? 'No line was lost to damage.' : lines.map(escapeControls).join('\n'))
      // Every command loads this file, and the services are slow to load.
      const { PUBLICATIONS } = await import('../../../services/publication.ts')
      if (losses.some(({ gaps, messages }) => messages !== undefined || gaps.some(({ log }) => log === PUBLICATIONS)))
        say(
          "a dead job of a backlog may have a neighbour's number, so go by your source: add each job again whose number " +
            `is a lost position, with a new dedupe name or id, unless this says that it is done — ${commandName()} job QUEUE NUMBER --number`,
        )
      if (!acknowledge && newest !== undefined) say(`to end the warnings — ${commandName()} damage --acknowledge`)
    })
}

const describeLoss = (loss: Loss): string =>
  `${timeOf(loss.time)}  ${describeLosses([loss], Number.POSITIVE_INFINITY)}${loss.isAcknowledged ? ' (acknowledged)' : ''}`

async function askLosses(servers: Servers): Promise<Loss[]> {
  const { losses = [] } = await servers.ask((to, asking) => askStorage(to, 'storage', { brief: true }, asking))
  return losses
}

/** Each server knows only its own. */
async function askDiscards(servers: Servers): Promise<Discard[]> {
  const asked = servers.ports().map((to) => askStorage(to, 'storage', { brief: true }).catch(() => null))
  const reports = await Promise.all(asked)
  if (reports.includes(null) || reports.length < servers.rows().length)
    say('a server does not answer, so the writes that it has discarded are not listed')
  return reports.flatMap((report) => report?.discards ?? []).sort((a, b) => a.time - b.time)
}

/** Tells the user of a command that has read the files which lines it could not count. */
export async function saySkipped(servers: Servers): Promise<void> {
  const losses = unacknowledged({ losses: await askLosses(servers) })
  if (losses.length > 0) say(`skipped what is lost to damage: ${describeLosses(losses)}`)
}
