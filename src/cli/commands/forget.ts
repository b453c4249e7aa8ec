/** `compasso forget`: removes a server that is gone for good, so that it no longer counts for the quorum. */
import { type Command, InvalidArgumentError } from 'commander'
import { loadConfig } from '../../platform/config/config.ts'
import { ask } from '../../platform/net/ask.ts'
import { requireProcess } from '../cluster/down.ts'
import { findClusterKey } from '../cluster/keys.ts'
import { print, printJson } from '../terminal/output.ts'

const HELP = `
The majority is counted over all servers that have ever joined. If a server is gone for good, remove it, so that it
no longer counts. ref refuses to remove a server that is running.

Examples:
  ./compasso forget 5
  ./compasso forget 5 --json
`

export function addForget(program: Command): void {
  program
    .command('forget')
    .description('Remove a server that is gone for good.')
    .argument('<rank>', "the server's rank, as shown by status", readRank)
    .option('--json', 'print JSON: {"rank": …, "ranks": […]}; ranks are the servers that still count')
    .addHelpText('after', HELP)
    .action(async (rank: number, { json }: { json?: true }) => {
      const config = loadConfig()
      await requireProcess('ref', config)
      const { credentials } = await findClusterKey(config)
      const { ranks } = await ask({ url: config.refUrl, port: 'ref', credentials }, 'forget', { rank })
      if (json === true) printJson({ rank, ranks })
      else print(`server ${rank} has been removed`)
    })
}

function readRank(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError('a rank is a whole number, 1 or more')
  return Number(text)
}
