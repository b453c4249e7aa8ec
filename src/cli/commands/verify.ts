/** `compasso verify`: checks that the files of all servers are the same, and that no position is missing. */

import { stat } from 'node:fs/promises'
import type { Command } from 'commander'
import { type Config, loadConfig } from '../../platform/config/config.ts'
import { count } from '../../platform/logger/phrases.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { ARCHIVE } from '../../store/compaction/manifest.ts'
import { type ChangedFile, fileOf, findChangedFiles } from '../../store/directory/audit.ts'
import { isOnlyCopy, recoveryAdvice } from '../../store/directory/damage-tracker.ts'
import { compareServers, type FileReport, type LogReport } from '../../store/files/compare.ts'
import { serversIn } from '../../store/files/server-folders.ts'
import { EXIT } from '../failure.ts'
import { print, printJson, printTable } from '../terminal/output.ts'
import { describeGap, GAP_ADVICE, isBeingWritten } from './logs/gap.ts'
import { Damage, longestFiles } from './logs/longest.ts'
import { mergeLines } from './logs/merged.ts'
import type { HostsReport } from './verify-hosts.ts'

type Options = { data?: string; json?: true }
/** What is wrong with the longest copies, which a comparison cannot show. */
type Flaw = { gap?: { position: number; linesBeyond: number }; damage?: string }

const HELP = `
Compares each file with its longest copy. The result is "identical", "prefix, N lines behind", or the first byte that
differs. In a running cluster, a prefix is correct, because the servers write at different moments. So is a server that
is "behind" the last compaction. The table shows the start of each file's SHA-256; --json has all of it.

The exit code is 1 if files differ, if there is nothing to compare, or for these findings (as named in JSON):
  damage   a line is damaged, or a piece of a large message is missing
  gap      a position after the last compaction is in no file, although later positions are
  changed  a file does not match its saved checksums, and no server has a good copy (isLost)
  changed  a file in archive/ is changed, missing (isMissing) or not in the manifest (isStray)

If DATA_DIR has fewer servers than REPLICAS, the running servers are also compared over the network, by their checksums
("hosts" in JSON). "NOT COMPARED" names the servers that could not be asked, which is no failure. To read all bytes of a
server, run the command on its host. With --data, the command reads only that folder, which may be a backup.

Examples:
  ./compasso verify
  ./compasso verify --data /tmp/try --json
`

export function addVerify(program: Command): void {
  program
    .command('verify')
    .description('Compare the files of all servers, or check a backup. The cluster may be running.')
    .option(
      '--data <directory>',
      'a data directory, a backup, or - for one on the standard input (default: DATA_DIR, or ./data)',
    )
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async ({ data, json }: Options) => {
      if (data !== undefined && (await holdsBackup(data)))
        return (await import('./backup/check.ts')).verifyBackup(data, json === true)
      const config = data === undefined ? loadConfig() : null
      process.exitCode = await verify(data ?? config!.dataDir, config, json === true)
    })
}

async function holdsBackup(path: string): Promise<boolean> {
  const found = await stat(path).catch(() => null)
  if (found === null ? path === '-' : !found.isDirectory()) return true
  return (await serversIn(path)).length === 0 && (await import('../../maintenance/backup/format.ts')).isBackup(path)
}

async function askHosts(config: Config | null, here: readonly string[]): Promise<HostsReport | null> {
  if (config === null || here.length === 0 || here.length >= config.replicas) return null
  return (await import('./verify-hosts.ts')).compareHosts(config, here)
}

/** @param config that of the cluster, unless only a folder is meant */
async function verify(dataDir: string, config: Config | null, json: boolean): Promise<number> {
  const servers = await serversIn(dataDir)
  const logs = await compareServers(dataDir, servers)
  const differing = logs.flatMap((log) => log.servers).filter((report) => report.result === 'differs').length
  const prefixes = logs.length > 0 && differing === 0
  const flaw = await findFlaw(dataDir)
  const changed = await findChangedFiles(dataDir, servers)
  const hosts = await askHosts(config, servers)
  if (json) printJson({ dataDir, servers, prefixes, ...flaw, changed, files: logs, ...(hosts && { hosts }) })
  else {
    show(dataDir, servers, logs, differing, flaw, changed.length > 0, config !== null && hosts === null)
    const isAlone = config !== null && isOnlyCopy(config)
    for (const line of advice(changed, differing > 0 || flaw?.damage !== undefined, isAlone)) print(line)
    if (hosts !== null)
      for (const line of (await import('./verify-hosts.ts')).describeHosts(hosts)) print(escapeControls(line))
  }
  if (hosts !== null && hosts.problems.length > 0) return EXIT.failed
  return prefixes && flaw === null && !changed.some(({ isLost, file }) => isLost || file !== undefined)
    ? EXIT.ok
    : EXIT.failed
}

/** Names the changed files, and says what to do. */
function advice(changed: readonly ChangedFile[], isOtherwiseWrong: boolean, isAlone: boolean): string[] {
  const lost = new Set(changed.filter(({ isLost }) => isLost).map(fileOf))
  const pathOf = (one: ChangedFile): string => escapeControls(`${one.server}/${fileOf(one)}`)
  const lines = changed
    .filter((one) => !one.isStray && !lost.has(fileOf(one)))
    .map((one) =>
      one.isMissing ? `MISSING: ${pathOf(one)}` : `CHANGED: ${pathOf(one)} does not contain what its server wrote`,
    )
  if (lines.length > 0 || (isOtherwiseWrong && lost.size === 0))
    lines.push('a server repairs its files within seconds, or when it starts; then verify again')
  for (const one of changed) if (one.isStray) lines.push(`STRAY: ${pathOf(one)} is not in the manifest; move it away`)
  return [
    ...lines,
    ...[...lost].map((file) => `CHANGED: no server has a good copy of ${file}: ${recoveryAdvice(isAlone)}`),
  ]
}

async function findFlaw(dataDir: string): Promise<Flaw | null> {
  try {
    const ignore = (): undefined => undefined
    const longest = await longestFiles(dataDir)
    const checkPieces = (await import('./verify-pieces.ts')).createPieceCheck(longest.manifest)
    let damage: string | null = null
    const end = await mergeLines(longest, ignore, (line) => {
      damage ??= checkPieces(line)
      return undefined
    })
    // A compaction may have removed the piece while the files were read.
    if (damage !== null && (await longestFiles(dataDir)).manifest?.cut === longest.manifest?.cut) return { damage }
    const { position, linesBeyond } = end
    return linesBeyond === 0 || (await isBeingWritten(dataDir, end)) ? null : { gap: { position, linesBeyond } }
  } catch (error) {
    if (error instanceof Damage) return { damage: error.place }
    throw error
  }
}

function show(
  dataDir: string,
  servers: readonly string[],
  logs: readonly LogReport[],
  differing: number,
  flaw: Flaw | null,
  isChanged: boolean,
  hasAllServers: boolean,
): void {
  const folder = escapeControls(dataDir)
  if (servers.length === 0)
    return print(`nothing to compare: ${folder} has no server-<rank> folders — choose another directory with --data`)
  if (logs.length === 0 && isChanged) return
  if (logs.length === 0) return print(`nothing to compare: no server in ${folder} has written a file yet`)
  const reports = logs.flatMap((log) => log.servers)
  const behind = servers.filter((name) => reports.some(({ server, result }) => server === name && result === 'behind'))
  const isPrefix = reports.some(({ result }) => result === 'prefix')
  const alike = isPrefix ? 'every file is a prefix of the longest' : 'all files are identical'
  const same = behind.length === 0 ? alike : `no file differs; behind, at an older compaction: ${behind.join(', ')}`
  const sum = differing > 0 ? `FILES DIFFER: ${differing} of ${reports.length}` : same
  const archived = logs.filter(({ file }) => file.startsWith(`${ARCHIVE}/`))
  const listed = logs.filter((log) => !archived.includes(log) || log.servers.some(({ result }) => result === 'differs'))
  const rows = [...listed, ...sumOf(archived, servers)].flatMap(rowsOf)
  // One copy of several is compared with nothing here, so it has no result.
  const isAlone = servers.length === 1 && !hasAllServers && differing === 0
  const columns = isAlone ? -1 : HEAD.length
  printTable(
    HEAD.slice(0, columns),
    rows.map((cells) => cells.slice(0, columns)),
  )
  const verdict = isAlone
    ? `the files of ${servers[0]} are whole; this folder has no other server to compare them with`
    : `${sum} (${count(servers.length, 'server')}, ${count(logs.length, 'file')})`
  if (differing > 0 || (flaw === null && !isChanged)) print(verdict)
  if (flaw?.gap !== undefined) print(`GAP: ${describeGap(flaw.gap)}${isChanged ? '' : `\n${GAP_ADVICE}`}`)
  if (flaw?.damage !== undefined) print(`DAMAGE: ${escapeControls(flaw.damage)}`)
}

const HEAD = ['file', 'server', 'bytes', 'lines', 'sha256', 'result']

/** An archive may have thousands of files, so they are shown as one, with the SHA-256 of the manifest. */
function sumOf(archived: readonly LogReport[], servers: readonly string[]): LogReport[] {
  const sums = servers.flatMap((server): FileReport[] => {
    const own = archived.flatMap(({ file, servers }) =>
      servers.flatMap((one) => (one.server === server ? { file, ...one } : [])),
    )
    if (own.length === 0 || own.some(({ result }) => result === 'differs')) return []
    const manifest = own.find(({ file, bytes }) => file.includes('/manifest-') && bytes !== null) ?? own[0]!
    const bytes = own.reduce((sum, one) => sum + (one.bytes ?? 0), 0)
    const lines = own.reduce((sum, one) => sum + (one.file.endsWith('.jsonl') ? one.lines : 0), 0)
    return [
      { ...manifest, bytes, lines, result: own.some(({ result }) => result === 'behind') ? 'behind' : 'identical' },
    ]
  })
  return sums.length === servers.length ? [{ file: `${ARCHIVE}/`, servers: sums }] : []
}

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
  if (result === 'behind') return 'behind, at an older compaction'
  const lines = linesBehind === 1 ? '1 line behind' : `${linesBehind} lines behind`
  return bytes === null ? `missing, ${lines}` : `prefix, ${lines}`
}
