/** `compasso verify`: checks that the files of all servers are the same. */
import { type Command, Option } from 'commander'
import { compareServers, type FileReport, type LogReport, serversIn } from '../../../platform/files/compare.ts'
import { loadConfig } from '../../../platform/process/config.ts'
import { EXIT } from '../../cluster/failure.ts'
import { print, printJson, printTable } from '../../terminal/output.ts'

type Options = { data?: string; json?: true }

const HELP = `
Compares each file with the longest copy of it. The result is "identical", "prefix, N lines behind", or the first byte that
differs. In a running cluster a prefix is correct, because the servers do not write at exactly the same time.
The SHA-256 begins as sha256sum prints it; --json has all of it.
The exit code is 0 if all files are prefixes of the longest copy, and 1 if not or if there is nothing to compare.

Examples:
  npx compasso verify
  npx compasso verify --data /tmp/try --json
`

export function addVerify(program: Command): void {
  program
    .command('verify')
    .description('Compare the files of all servers in the data directory. The cluster may be running.')
    .addOption(new Option('--data <directory>', 'the data directory (default: DATA_DIR, or ./data)'))
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async ({ data, json }: Options) => {
      process.exitCode = await verify(data ?? loadConfig().dataDir, json === true)
    })
}

async function verify(dataDir: string, json: boolean): Promise<number> {
  const servers = await serversIn(dataDir)
  const logs = await compareServers(dataDir, servers)
  const differing = logs.flatMap((log) => log.servers).filter((report) => report.result === 'differs').length
  const ok = logs.length > 0 && differing === 0
  if (json) printJson({ dataDir, servers, prefixes: ok, files: logs })
  else show(dataDir, servers, logs, differing)
  return ok ? EXIT.ok : EXIT.failed
}

function show(dataDir: string, servers: readonly string[], logs: readonly LogReport[], differing: number): void {
  if (servers.length === 0)
    return print(`nothing to compare: ${dataDir} has no server-<rank> folders — choose another directory with --data`)
  if (logs.length === 0) return print(`nothing to compare: no server in ${dataDir} has written a file yet`)
  const reports = logs.flatMap((log) => log.servers)
  const behind = logs.some((log) => log.servers.some((report) => report.result === 'prefix'))
  const same = behind ? 'every file is a prefix of the longest' : 'all files are identical'
  const sum = differing > 0 ? `FILES DIFFER: ${differing} of ${reports.length}` : same
  printTable(HEAD, logs.flatMap(rowsOf))
  print(`${sum} (${servers.length} servers, ${logs.length} files)`)
}

const HEAD = ['file', 'server', 'bytes', 'lines', 'sha256', 'result']

/** One row if all copies are identical. */
function rowsOf({ file, servers }: LogReport): (string | number)[][] {
  const [first] = servers
  if (servers.length > 1 && servers.every(({ result }) => result === 'identical'))
    return [row(file, `all ${servers.length}`, first!)]
  return servers.map((report) => row(file, report.server, report))
}

const row = (file: string, server: string, report: FileReport): (string | number)[] => [
  file,
  server,
  report.bytes ?? 0,
  report.lines,
  `${report.sha256.slice(0, 8)}…`,
  describeResult(report),
]

function describeResult({ result, bytes, linesBehind, differsAt }: FileReport): string {
  if (differsAt !== null) return `DIFFERS at byte ${differsAt.byte}, line ${differsAt.line}`
  if (result === 'identical') return 'identical'
  const lines = linesBehind === 1 ? '1 line behind' : `${linesBehind} lines behind`
  return bytes === null ? `missing, ${lines}` : `prefix, ${lines}`
}
