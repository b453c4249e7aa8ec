/** `compasso doctor`: finds out what is wrong with an installation, and says what to do about it. */

import type { Command } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { coloured } from '../../../platform/text/colours.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { wrapAdvice } from '../../../platform/text/wrap.ts'
import { usesLogin } from '../../cluster/login.ts'
import { EXIT } from '../../failure.ts'
import { print, printJson } from '../../terminal/output.ts'
import { type Finding, type State, wrong } from './finding.ts'

const HELP = `
Checks Node's version, the variables, the data directory's permissions and free space, whether broker, proxy, ref and
gateway answer, each server's state, version and clock, the schedules, and each AMQP listener. If no cluster runs, it
names the programs that use its ports. It also names changed public files, queues that are in trouble or pin old
messages, dead jobs that block others, a compaction that is not agreed, open erasures, and other clusters' processes.
It warns 14 days before a certificate expires, and when a cap is half full, and names queues that keep jobs for ever.
For a single node, it sums up jobs, clients and backups, and names inner parts only if one is wrong, or with
LOG_LEVEL=debug or --json.

Each error (✗) and warning (!) is followed by a remedy. In JSON, a finding has "check", "state" (ok, warning or wrong),
"found" and "next".
The exit code is 1 if something is wrong. Warnings do not count.

Examples:
  ./compasso doctor
  PORT_OFFSET=100 ./compasso doctor --json
`

export function addDoctor(program: Command): void {
  program
    .command('doctor')
    .description('Find out what is wrong with an installation: ports, versions, reachability, disk, clocks.')
    .option('--json', 'print JSON: {"ok": …, "findings": […]}')
    .addHelpText('after', HELP)
    .action(async ({ json }: { json?: true }) => {
      const { findings, speaksAsNode } = await examine()
      const ok = findings.every(({ state }) => state !== 'wrong')
      if (json === true) printJson({ ok, findings: findings.map(({ remedies: _, ...fields }) => fields) })
      else show(speaksAsNode ? findings.filter(concernsSingleNode) : findings)
      process.exitCode = ok ? EXIT.ok : EXIT.failed
    })
}

/** A single node's operator hears of these only if they are wrong. */
const OF_CLUSTER = ['broker', 'proxy', 'ref', 'gateway', 'servers', 'rules', 'clock']
const concernsSingleNode = ({ check, state }: Finding): boolean => state !== 'ok' || !OF_CLUSTER.includes(check)

async function examine(): Promise<{ findings: Finding[]; speaksAsNode: boolean }> {
  const { checkCluster, probeAll } = await import('./cluster.ts')
  const { checkConfig, checkData, checkKeys, checkNode, checkPorts } = await import('./machine.ts')
  const { checkFiles } = await import('./files.ts')
  const { checkStorage } = await import('./storage.ts')
  const { checkListeners } = await import('./listeners.ts')
  const { checkForeignProcesses } = await import('./strangers.ts')
  const { checkOverview } = await import('./overview.ts')
  const { config, findings } = checkConfig()
  const first = [checkNode(), ...findings]
  if (config === null) return { findings: first, speaksAsNode: false }
  const { present, findings: reachability } = await probeAll(config)
  // The folders of a login's machine may belong to another cluster, or to none.
  if (!usesLogin(config)) first.push(...(await checkData(config, present)))
  first.push(...reachability)
  const checks = {
    ports: checkPorts,
    strangers: checkForeignProcesses,
    cluster: checkCluster,
    listener: checkListeners,
    files: checkFiles,
    ...(!usesLogin(config) && { keys: checkKeys }),
    storage: checkStorage,
    retention: checkOverview,
  }
  for (const [name, check] of Object.entries(checks)) {
    // An unexpected error in a check is reported as a finding.
    const report = ({ message }: Error): Finding[] => [wrong(name, message, `${commandName()} status`)]
    first.push(...(await check(config, present).catch(report)))
  }
  return { findings: first, speaksAsNode: config.peers.length === 1 && config.logLevel !== 'debug' }
}

const MARKS: Readonly<Record<State, string>> = { ok: '✓', warning: '!', wrong: '✗' }
const COLOURS: Readonly<Record<State, number>> = { ok: 32, warning: 33, wrong: 31 }

function show(findings: readonly Finding[]): void {
  const width = Math.max(...findings.map(({ check }) => check.length))
  for (const { check, state, found, next, remedies = [next] } of findings) {
    const mark = coloured(MARKS[state], COLOURS[state])
    print(`${mark} ${check.padEnd(width)}  ${wrapAdvice(width + 4, escapeControls(found))}`)
    for (const remedy of next === '' ? [] : remedies)
      print(`  ${' '.repeat(width)}  → ${wrapAdvice(width + 6, escapeControls(remedy))}`)
  }
  const count = (wanted: State): number => findings.filter(({ state }) => state === wanted).length
  const [faults, warnings] = [count('wrong'), count('warning')]
  if (faults === 0 && warnings === 0) print('no problems found')
  else print(`errors: ${faults}, warnings: ${warnings}`)
}
