/** `compasso who`: shows who is online. */
import type { Command } from 'commander'
import { commandName } from '../../platform/base/installation.ts'
import type { Online } from '../../services/accounts/online.ts'
import { withClient } from '../cluster/session.ts'
import { Failure } from '../failure.ts'
import { printJson, printTable, say } from '../terminal/output.ts'

const HELP = `
Writing means publishing or sending a direct message. Reading does not count, because the cluster does not know who
subscribes.

Examples:
  ./compasso who
  ./compasso who --json
`

export const NOBODY_ONLINE = 'nobody has logged in or sent a message in the last five minutes'

export function addWho(program: Command): void {
  program
    .command('who')
    .description('Show who is online: who has logged in or written in the last five minutes.')
    .option('--json', 'print JSON: {"users": [{"user", "seen"}], "since", "complete"}')
    .addHelpText('after', HELP)
    .action(async ({ json }: { json?: true }) => {
      const { users, since, complete, stale, timestamp } = await readOnline()
      if (json === true) printJson({ users, since, complete, stale })
      else if (users.length === 0) say(NOBODY_ONLINE)
      else
        printTable(
          ['user', 'last seen'],
          users.map(({ user, seen }) => [user, `${span(timestamp - seen)} ago`]),
        )
    })
}

/** Asks the cluster, and says so if the answer covers less than five minutes. `timestamp` is the cluster's time. */
export async function readOnline(): Promise<Online & { timestamp: number }> {
  const reply = await withClient((client) => client.call('online', {}))
  if (typeof reply.complete !== 'boolean' || !Array.isArray(reply.users))
    throw new Failure(`a plug-in has replaced the service online — ${commandName()} call online shows its answer`)
  const online = reply as Online & { timestamp: number }
  if (!online.complete) say(`the cluster is busy, so the list covers only ${span(online.timestamp - online.since)}`)
  return online
}

function span(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000))
  return seconds < 60 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`
}
