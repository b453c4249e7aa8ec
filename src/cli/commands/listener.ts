/** `compasso listener`: runs one more AMQP listener for a cluster of separate processes. */
import { join } from 'node:path'
import type { Command } from 'commander'
import { programFolderOf } from '../../platform/process/programs.ts'

const HELP = `
Each node has a listener already. One listener of a cluster is active, and the others forward their connections to it.

Examples:
  SERVER_NAME=listener-2 AMQP_PORT=5673 HEALTH_PORT=9106 ./compasso listener
`

export function addListener(program: Command): void {
  program
    .command('listener')
    .description('Run an AMQP listener in a process of its own.')
    .addHelpText('after', HELP)
    .action(() => {
      const main = join(import.meta.dirname, '..', '..', programFolderOf('listener'), 'main.js')
      process.execve!(process.execPath, [process.execPath, main], { ...process.env })
    })
}
