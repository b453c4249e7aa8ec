/** The command `start`, which runs a cluster. */

import type { Command } from 'commander'
import { commandName } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import {
  type Config,
  ConfigError,
  type Environment,
  envWarnings,
  loadConfig,
  readEnvironment,
} from '../../platform/config/config.ts'
import { pluginWarnings } from '../../platform/process/plugin-sources.ts'
import { escapeControls } from '../../platform/text/controls.ts'

type Options = { servers?: string; bots?: string; temporary?: true; listener?: true }

/** The exit codes of all commands: docs/reference/commands.md. */
const FAILED = 1
export const INVALID = 2

const HELP = `
Environment variables, or the file .env, set these options and others (.env.example lists all):
  REPLICAS=5 BOTS=0 npm start       five servers, no bots
  DATA_DIR=/tmp/try npm start       another data directory (default: ./data)
  PORT_OFFSET=100 npm start         all ports 100 higher, for a second cluster on this machine
  LOG_FORMAT=json npm start         log output as JSON

Bots are demonstration clients. They publish only in five channels named bots-*, and send direct messages only to each
other.

--temporary starts a cluster for tests: one server, without console or bots. It ignores the variables. When the cluster
is ready, it prints {"broker":…,"proxy":…} as its only line of standard output. Run "./compasso start --temporary" as a
child process, read that line, and send SIGTERM at the end. The command removes its data and exits with 0, as it does at
Ctrl-C and when its parent ends. If the cluster fails, the exit code is 1.

Examples:
  npm start
  npm start -- --servers 5 --bots 3
  npm start -- --temporary
`

/** Adds options, help and action to a command, which then runs a cluster. */
export function addStart(command: Command): Command {
  return command
    .description('Run a whole cluster on this machine until Ctrl-C: ref, broker, proxy, servers and bots.')
    .option('--servers <number>', 'number of servers, 1 to 99 (default: REPLICAS, or 3)')
    .option('--bots <number>', 'number of bots, 0 to 99 (default: BOTS, or 2)')
    .option('--temporary', 'a cluster for tests, on free ports and in a temporary folder')
    .option('--listener', 'with --temporary: add an AMQP listener, and print its URL as "listener"')
    .addHelpText('after', HELP)
    .allowExcessArguments()
    .action(async (options: Options, { args }: Command) => {
      // `npm start --servers 5` leaves only the 5, because npm keeps the option for itself.
      const isKept = ['servers', 'bots', 'temporary'].some((name) => process.env[`npm_config_${name}`] !== undefined)
      if (command.parent !== null && args.length > 0)
        fail(`start takes only options: ${commandName()} start --servers 5`, INVALID)
      if (args.length > 0 || isKept) fail('put -- before the options: npm start -- --servers 5', INVALID)
      await (options.temporary ? startTemporary(options) : start(options))
      process.exit(0)
    })
}

function say(line: string): void {
  process.stderr.write(`compasso: ${escapeControls(line)}\n`)
}

function fail(line: string, exitCode: number): never {
  process.stderr.write(`compasso: ${line}\n`)
  process.exit(exitCode)
}

async function start(options: Options): Promise<void> {
  if (options.listener) fail('--listener is for --temporary; otherwise set AMQP_PORT=5672', INVALID)
  const { runCluster } = await import('./launcher.ts')
  try {
    const env: Environment = { ...readEnvironment() }
    env.LOG_FORMAT ||= 'pretty'
    env.LOG_TEXTS ||= '1'
    for (const line of envWarnings()) say(line)
    const asked = readOptions(options, env)
    if (asked.peers.length > 0)
      fail(`PEERS is set, which is for nodes; run ${commandName()} node, or remove it`, INVALID)
    const { fitToFolder } = await import('./node-folder.ts')
    const config = fitToFolder(asked, options, say)
    for (const line of pluginWarnings(config.servicesDir)) say(line)
    // A server reads this one from .env itself, so that an upgrade can be finished while the launcher runs.
    const failure = await runCluster(config, { ...env, HOLD_RULES: process.env.HOLD_RULES })
    if (failure !== null) fail(failure, FAILED)
  } catch (error) {
    if (error instanceof ConfigError) fail(error.message, INVALID)
    if (error instanceof StartError) fail(error.message, FAILED)
    throw error
  }
}

async function startTemporary({ servers, bots, listener }: Options): Promise<void> {
  if (servers !== undefined && servers !== '1') fail('--temporary starts one server, so leave out --servers', INVALID)
  if (bots !== undefined && bots !== '0') fail('--temporary starts no bots, so leave out --bots', INVALID)
  const { runTemporary } = await import('./temporary/command.ts')
  const failure = await runTemporary(listener === true)
  if (failure !== null) fail(failure, FAILED)
}

/** Options take precedence over variables. They are checked by the same rules, and errors name the option. */
function readOptions({ servers, bots }: Options, env: Environment): Config {
  if (servers !== undefined) env.REPLICAS = servers || 'nothing'
  if (bots !== undefined) env.BOTS = bots || 'nothing'
  try {
    return loadConfig(env)
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    let line = error.message
    if (servers !== undefined) line = line.replace(/^REPLICAS /, '--servers ')
    if (bots !== undefined) line = line.replace(/^BOTS /, '--bots ')
    throw new ConfigError(line)
  }
}
