/**
 * Under Docker, only the ports for clients are open to the host. A command that needs ref and the servers therefore runs in
 * ref's container.
 */

import { ConfigError, loadConfig } from '../../platform/config/config.ts'
import { shellWord } from '../../platform/text/shell.ts'
import { handOver } from '../terminal/hand-over.ts'
import { say } from '../terminal/output.ts'
import { isWatching } from '../terminal/watch.ts'
import { findContainers, isRunning } from './containers.ts'
import { EXIT, Failure } from './failure.ts'
import { isLocal, probe } from './probe.ts'

const NEED_REF: ReadonlySet<string> = new Set(['status', 'clocks', 'doctor', 'forget', 'monitoring-token'])

/** Runs a command in ref's container if that is needed, and sets `process.exitCode`. @returns whether it has */
export async function runInDocker(words: readonly string[]): Promise<boolean> {
  if (!NEED_REF.has(words[0] ?? '') || words.includes('--help') || words.includes('-h')) return false
  const container = await findRef().catch((error: unknown) => {
    // The command reports an invalid variable itself.
    if (error instanceof ConfigError) return null
    throw error
  })
  if (container === null) return false
  const isTerminal = process.stdin.isTTY && process.stdout.isTTY
  const args = ['exec', ...(isTerminal ? ['-it'] : []), container, 'compasso', ...words]
  // Without a terminal, Docker does not pass on Ctrl-C, and the command would stay in the container for ever.
  if (!isTerminal && isWatching(words))
    throw new Failure(`the servers are in Docker — run docker ${args.map(shellWord).join(' ')}`, EXIT.unreachable)
  say(`the servers are in Docker, so this runs in ${container}`)
  process.exitCode = await handOver('docker', args)
  return true
}

/** The running container of ref in the cluster's Compose project; null if ref is down or elsewhere. */
async function findRef(): Promise<string | null> {
  const config = loadConfig()
  const { refUrl, refPort, brokerUrls, proxyOutUrls } = config
  if (refUrl !== `tcp://127.0.0.1:${refPort}` || !isLocal(brokerUrls[0]!)) return null
  if ((await probe(refUrl)) !== 'refused') return null
  if ((await probe(brokerUrls[0]!)) !== 'there' && (await probe(proxyOutUrls[0]!)) !== 'there') return null
  return (await findContainers(config))?.find((one) => one.service === 'ref' && isRunning(one))?.name ?? null
}
