/** The command `node`. */
import type { Command } from 'commander'
import { StartError } from '../../platform/base/start-error.ts'
import { ConfigError, readEnvironment } from '../../platform/config/config.ts'
import { escapeControls } from '../../platform/text/controls.ts'

type Options = { peers?: string; name?: string }

const HELP = `
A node has a server, a broker, a proxy, the console and an AMQP listener, and keeps its data in DATA_DIR. Alone, it is a
cluster of one. For a cluster of several, give every host the same peers in the same order, and the same secret in
CLUSTER_SECRET or CLUSTER_SECRET_FILE. Clients then need a key, unless you set ACCESS=open.

A peer is HOST, or HOST:OFFSET for a node with that PORT_OFFSET.

Examples:
  ./compasso node
  CLUSTER_SECRET_FILE=secret ./compasso node --peers 10.0.0.1,10.0.0.2,10.0.0.3
`

export function addNode(command: Command): Command {
  return command
    .description('Run all roles of a host in one process: alone, or as a member of a cluster.')
    .option('--peers <list>', 'all nodes, this one too, separated by commas (default: PEERS)')
    .option('--name <peer>', 'which peer this is, if its addresses are ambiguous (default: PEER_NAME)')
    .addHelpText('after', HELP)
    .action(async ({ peers, name }: Options) => {
      const { runNode } = await import('./node.ts')
      try {
        // An unset variable in a script must not found a cluster of one.
        if (peers?.trim() === '') throw new ConfigError('--peers is empty; leave it out for a cluster of one')
        await runNode({ ...readEnvironment(), ...(peers && { PEERS: peers }), ...(name && { PEER_NAME: name }) })
      } catch (error) {
        if (!(error instanceof ConfigError || error instanceof StartError)) throw error
        const line = peers === undefined ? error.message : error.message.replace(/^PEERS /, '--peers ')
        process.stderr.write(`compasso: ${escapeControls(line)}\n`)
        process.exit(error instanceof ConfigError ? 2 : 1)
      }
    })
}
