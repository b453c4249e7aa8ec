/** `compasso new-log`: starts a new log from the files of a stopped cluster. */
import type { Command } from 'commander'

const HELP = `
It moves all data from the built-in engine, or from another log, to the empty log at LOG_URL. It says what it will do,
and asks. If it is interrupted, run it again. docs/operate/engines.md has the steps for Docker and for several hosts.

Examples:
  LOG_URL=etcd://127.0.0.1 ./compasso new-log
  ./compasso new-log --lost --yes
`

type NewLogOptions = { yes?: true; lost?: true }

export function addNewLog(program: Command): void {
  program
    .command('new-log')
    .description('Move a stopped cluster to an empty log on etcd or RabbitMQ.')
    .option('--lost', 'the old log is lost: go on with what the files have')
    .option('-y, --yes', 'do not ask; required without a terminal')
    .addHelpText('after', HELP)
    .action(async ({ yes, lost }: NewLogOptions) => (await import('./move.ts')).move(yes === true, lost === true))
}
