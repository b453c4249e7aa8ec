/** `compasso forget`: removes a server that is gone for good, so that it no longer counts for the quorum. */
import { type Command, InvalidArgumentError } from 'commander'
import { type Config, loadConfig } from '../../platform/config/config.ts'
import { ask } from '../../platform/net/ask.ts'
import { describeAbsence, presenceOf, whyDown } from '../cluster/down.ts'
import { EXIT, Failure } from '../cluster/failure.ts'
import { keyOfRef } from '../cluster/keys.ts'
import { print, printJson } from '../terminal/output.ts'

const HELP = `
The majority is counted over all servers that have ever joined. If a server is gone for good, remove it, so that it
no longer counts. Only ref can do this, and it refuses to remove a server that is running.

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
      await requireRef(config)
      const ref = { url: config.refUrl, credentials: (await keyOfRef(config)).credentials }
      const { ranks } = await ask(ref, 'forget', { rank })
      if (json === true) printJson({ rank, ranks })
      else print(`server ${rank} has been removed`)
    })
}

/** The servers can leave one of them out without ref, but cannot change which of them count. */
async function requireRef(config: Config): Promise<void> {
  const presence = await presenceOf('ref', config)
  if (presence === 'there') return
  const down = await whyDown('ref', presence, config)
  const why = down === null ? `: ${await describeAbsence('ref', presence, config)}` : `, which is down — ${down.advice}`
  throw new Failure(`forget needs ref${why}`, EXIT.unreachable)
}

function readRank(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError('a rank is a whole number, 1 or more')
  return Number(text)
}
