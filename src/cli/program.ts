/** Defines the program `./compasso` with all its commands. A new command needs a file, and an entry in COMMANDS. */

import { Command } from 'commander'
import { adaptHelp } from '../platform/base/installation.ts'
import { version } from '../platform/base/version.ts'
import { terminalWidth } from '../platform/text/wrap.ts'
import { addVhostOptions } from './cluster/vhost-option.ts'
import { fitHelp, fitTable } from './terminal/fit.ts'

const DESCRIPTION = 'A replicated broker for jobs, messages and RPC.'

const SHORT_HELP = `
Examples:
  ./compasso                   a prompt with history and completion
  ./compasso tail              new messages, live
  ./compasso COMMAND --help    the options of a command, with examples
  ./compasso help all          what each command does; addresses, exit codes
`

export const COMMON_HELP = `
Without a command, ./compasso opens a prompt, which takes every command and acts as the user of the last login. Tab
completes, and Up recalls the last 1,000 lines from ~/.compasso_history. Ctrl-C ends a command, and Ctrl-D leaves.

The addresses of the cluster come from the environment or .env: BROKER_URL, PROXY_OUT_URL and REF_URL. PORT_OFFSET
selects another cluster on this machine. KEY_FILE gives a key and the addresses of a cluster that requires keys.

If no address is set and nothing listens at the usual port, a command asks Docker for the ports of the Compose project
in the current folder. Commands that need the cluster's key or an unpublished port run themselves in one of its
containers.

Durations take the units ms, s, m or min, h, d, w and y, as in --delay 5m. A bare number is seconds, or milliseconds in
a field such as delay_ms. 3.600 and 1,5 are refused as ambiguous.

Data goes to standard output, and everything else to standard error. --json includes fields that tables leave out.
NO_COLOR turns colours off. If a server cannot confirm that it has the newest state, the command prints the answer with
a warning, adds "stale": true to its JSON, and exits with 0.

Standard input and input files are UTF-8, or UTF-16 with a byte order mark. A command stops reading standard input at a
line of over 65,536 bytes.

Exit codes:
  0    success
  1    the request was refused, or a check found a problem
  2    the command line or an environment variable is invalid; nothing was changed
  3    no connection, no answer in time, or "unavailable"; a request that was sent may have taken effect
  129  SIGHUP
  130  Ctrl-C
  143  SIGTERM, also after a worker's orderly stop

Examples:
  ./compasso menu
  ./compasso tail
  ./compasso call sum 10 5
  ./compasso status --watch
`

type Add = (program: Command) => void
/** The names of the commands that a file adds, and a function that loads the file. */
type Entry = { names: readonly string[]; load(): Promise<Add> }

const one = (name: string, load: () => Promise<Add>): Entry => ({ names: [name], load })

/**
 * All commands, by their heading in the help. Only the command that was typed is loaded. Help and completion load all, so a
 * command imports what is slow to load (zod, the services, the launcher) in its action.
 */
const COMMANDS: Readonly<Record<string, readonly Entry[]>> = {
  'Job queues:': [
    {
      names: ['queues', 'queue', 'enqueue', 'work', 'progress', 'job', 'schedules', 'schedule'],
      load: async () => (await import('./commands/queues/queues.ts')).addQueues,
    },
  ],
  'The cluster:': [
    one('start', async () => {
      const { addStart } = await import('../run/launcher/start.ts')
      return (program) => addStart(program.command('start'))
    }),
    one('node', async () => {
      const { addNode } = await import('../run/node/command.ts')
      return (program) => addNode(program.command('node'))
    }),
    one('listener', async () => (await import('./commands/listener.ts')).addListener),
    one('status', async () => (await import('./commands/status/status.ts')).addStatus),
    one('top', async () => {
      const { addTop } = await import('./commands/top/top.ts')
      const hits = await import('./commands/course/music.ts')
      return (program) => addTop(program, hits)
    }),
    one('verify', async () => (await import('./commands/verify.ts')).addVerify),
    one('forget', async () => (await import('./commands/forget.ts')).addForget),
    one('reset', async () => (await import('./commands/reset/reset.ts')).addReset),
    one('new-log', async () => (await import('./commands/new-log/new-log.ts')).addNewLog),
    one('keys', async () => (await import('./commands/keys/keys.ts')).addKeys),
    one('amqp', async () => (await import('./commands/amqp/amqp.ts')).addAmqp),
    one('doctor', async () => (await import('./commands/doctor/doctor.ts')).addDoctor),
    one('logs', async () => (await import('./commands/logs/logs.ts')).addLogs),
    one('monitoring-token', async () => (await import('./commands/monitoring-token.ts')).addMonitoringToken),
  ],
  'Storage:': [
    {
      names: ['storage', 'keep', 'erase', 'damage'],
      load: async () => (await import('./commands/storage/storage.ts')).addStorage,
    },
    { names: ['backup', 'restore'], load: async () => (await import('./commands/backup/backup.ts')).addBackup },
    one('salvage', async () => (await import('./commands/salvage/salvage.ts')).addSalvage),
  ],
  'Chat and course:': [
    {
      names: ['publish', 'message', 'channels', 'channel', 'users'],
      load: async () => (await import('./commands/channels.ts')).addChannels,
    },
    { names: ['login', 'logout', 'password'], load: async () => (await import('./commands/login.ts')).addLogin },
    one('who', async () => (await import('./commands/who.ts')).addWho),
    one('history', async () => (await import('./commands/history.ts')).addHistory),
    one('tail', async () => (await import('./commands/tail/tail.ts')).addTail),
    {
      names: ['catalog', 'play', 'plays', 'hits'],
      load: async () => (await import('./commands/course/music.ts')).addMusic,
    },
    one('playlist', async () => (await import('./commands/course/playlist.ts')).addPlaylist),
    one('menu', async () => (await import('./commands/course/menu/menu.ts')).addMenu),
    one('clocks', async () => (await import('./commands/course/clocks/clocks.ts')).addClocks),
    one('lamport', async () => (await import('./commands/course/lamport/lamport.ts')).addLamport),
    one('conformance', async () => (await import('./commands/course/conformance.ts')).addConformance),
  ],
  'Everything else:': [
    one('call', async () => (await import('./commands/call.ts')).addCall),
    one('serve', async () => (await import('./commands/serve.ts')).addServe),
    one('completion', async () => (await import('./commands/completion.ts')).addCompletion),
    one('version', async () => (await import('./commands/version.ts')).addVersion),
  ],
}

/** The names of all commands, a row for each heading. */
export const commandOverview = (): string[][] =>
  Object.entries(COMMANDS).map(([title, entries]) => [title, entries.flatMap(({ names }) => names).join(' ')])

export const commandNames = (): string[] => [...commandOverview().flatMap(([, names]) => names!.split(' ')), 'help']

/** The help that fits a screen of 80 × 24. */
export const shortHelp = (width = Math.min(80, terminalWidth())): string =>
  ['Usage: compasso [command] [options]', '', DESCRIPTION, '', ...fitTable(commandOverview(), width), SHORT_HELP].join(
    '\n',
  )

/** The help with a line for each command. @param program with all commands loaded */
export const fullHelp = (program: Command): string =>
  fitHelp(Command.prototype.helpInformation.call(program) + COMMON_HELP)

/**
 * Creates the program. Errors of the command line are thrown, not printed.
 * @param typed the first word that was typed. If it is a command, only that command is loaded, otherwise all are
 */
export async function createProgram(typed?: string): Promise<Command> {
  const program = new Command('compasso')
    .description(DESCRIPTION)
    .version(version(), '-V, --version')
    .exitOverride()
    .configureOutput({ outputError: () => {}, writeOut: (text) => process.stdout.write(fitHelp(adaptHelp(text))) })
  program.helpInformation = () => shortHelp()
  const groups = Object.entries(COMMANDS)
  const wanted = groups
    .flatMap(([, entries]) => entries)
    .find(({ names }) => typed !== undefined && names.includes(typed))
  for (const [title, entries] of groups) {
    program.commandsGroup(title)
    for (const entry of entries) if (wanted === undefined || entry === wanted) (await entry.load())(program)
  }
  addVhostOptions(program)
  program.helpCommand('help [command]', 'Show the help of a command; help all lists all commands.')
  return program
}
