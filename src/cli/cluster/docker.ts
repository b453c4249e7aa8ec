/**
 * Under Docker, only the ports for clients are open to the host. A command that needs ref and the servers therefore runs in
 * ref's container.
 */

import { execFile } from 'node:child_process'
import { ConfigError, loadConfig } from '../../platform/process/config.ts'
import { shellWord } from '../../platform/text/shell.ts'
import { handOver } from '../terminal/hand-over.ts'
import { say } from '../terminal/output.ts'
import { isWatching } from '../terminal/watch.ts'
import { EXIT, Failure } from './failure.ts'
import { isLocal, probe } from './probe.ts'

const NEED_REF: ReadonlySet<string> = new Set(['status', 'clocks', 'doctor', 'forget', 'monitoring-token'])
const LABEL = 'com.docker.compose'
const LIMIT_MS = 10_000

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

/** The container of ref in the Compose project that publishes the broker's port; null if ref is elsewhere. */
async function findRef(): Promise<string | null> {
  const { refUrl, refPort, brokerUrls } = loadConfig()
  const broker = brokerUrls[0]!
  if (refUrl !== `tcp://127.0.0.1:${refPort}` || !isLocal(broker)) return null
  if ((await probe(refUrl)) !== 'refused' || (await probe(broker)) !== 'there') return null
  const containers = await listContainers()
  const published = containers.find(({ ports }) => ports?.includes(`:${new URL(broker).port}->`))
  return containers.find(({ project, service }) => project === published?.project && service === 'ref')?.name ?? null
}

type Container = Record<'name' | 'project' | 'service' | 'ports', string | undefined>

/** Empty if Docker is not installed, or this user may not use it. */
async function listContainers(): Promise<Container[]> {
  const format = `{{.Names}}\t{{.Label "${LABEL}.project"}}\t{{.Label "${LABEL}.service"}}\t{{.Ports}}`
  const text = await new Promise<string>((resolve) => {
    execFile('docker', ['ps', '--format', format], { timeout: LIMIT_MS }, (_, out) => resolve(out))
  })
  return (text.match(/.+/g) ?? []).map((line) => {
    const [name, project, service, ports] = line.split('\t')
    return { name, project, service, ports }
  })
}
