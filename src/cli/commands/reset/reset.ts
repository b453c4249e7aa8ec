/** `compasso reset`: deletes the data of a stopped cluster. */
import type { Command } from 'commander'
import { resetCommand } from '../../../platform/base/installation.ts'

const HELP = `
It lists what it will delete, and asks. It deletes only the files that Compasso has made in DATA_DIR: all messages,
users, channels and passwords, and the cluster's key. It refuses while a process of the cluster runs.

With Docker, and without Node on this machine:
  docker compose down
  docker compose run --rm ref compasso reset

Examples:
  ${resetCommand()}
  ${resetCommand()} --yes
`

export function addReset(program: Command): void {
  program
    .command('reset')
    .description('Delete all data of a stopped cluster.')
    .option('-y, --yes', 'do not ask; required without a terminal')
    .addHelpText('after', HELP)
    .action(async ({ yes }: { yes?: true }) => (await import('./wipe.ts')).wipe(yes === true))
}
