/** Runs real nodes on loopback, each with its own ports and its own folder. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Config, loadConfig } from '../../../src/platform/config/config.ts'
import { HEALTH_OFFSETS } from '../../../src/protocol/ports.ts'
import { programOf, shippedProgram } from '../programs/paths.ts'
import { waitFor } from '../wait.ts'
import { freeOffset } from './ports.ts'

export const PROGRAM = programOf('cli')
const READY_LIMIT_MS = 90_000

export type TestNode = {
  env: Record<string, string>
  config: Config
  broker: string
  amqp: string
  http: string
  /** The node's own health port. */
  health: string
  pid(): number
  /** The output of all its starts. */
  log(): string
  /** Does not wait. @returns its exit code or signal */
  start(changes?: Record<string, string>, mostFiles?: number): Promise<number | string>
  ready(): Promise<void>
  /** @returns its exit code or signal */
  end(signal?: NodeJS.Signals): Promise<number | string>
  wipe(): void
}

export type Nodes = {
  nodes: TestNode[]
  folder: string
  /** Starts all, and waits until they are ready. */
  start(): Promise<void>
  /** Kills all, and removes their data. */
  remove(): Promise<void>
}

/**
 * Starts nothing yet. A single node has neither peers nor a secret.
 * @param flags those of Node.js
 * @param program the command `compasso`, which may be that of another version
 */
export async function planNodes(
  count: number,
  variables: Record<string, string> = {},
  flags: readonly string[] = [],
  program: string = PROGRAM,
): Promise<Nodes> {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-nodes-'))
  const { AMQP_MANAGEMENT_PORT } = variables
  const ports = { AMQP_PORT: '5672', ...(AMQP_MANAGEMENT_PORT !== undefined && { AMQP_MANAGEMENT_PORT }) }
  const offsets = await Promise.all(Array.from({ length: count }, () => freeOffset(ports)))
  const PEERS = offsets.map((offset) => `127.0.0.1:${offset}`).join()
  const common = count === 1 ? {} : { PEERS, CLUSTER_SECRET: randomBytes(32).toString('hex') }
  const nodes = offsets.map((offset, index) => {
    const own = { PORT_OFFSET: String(offset), DATA_DIR: join(folder, `host-${index + 1}`) }
    const env: Record<string, string> = { ...common, ...own, ...variables }
    return createNode(folder, env, loadConfig({ PEERS, ...env }), flags, program)
  })
  return {
    nodes,
    folder,
    async start() {
      for (const node of nodes) void node.start()
      await Promise.all(nodes.map((node) => node.ready()))
    },
    async remove() {
      await Promise.all(nodes.map((node) => node.end('SIGKILL')))
      rmSync(folder, { recursive: true, force: true })
    },
  }
}

function createNode(
  cwd: string,
  env: Record<string, string>,
  config: Config,
  flags: readonly string[],
  program: string,
): TestNode {
  const host = '127.0.0.1'
  let child: ChildProcess | undefined
  let ended: Promise<number | string> = Promise.resolve('never started')
  let log = ''
  const health = `http://${host}:${config.healthPort + HEALTH_OFFSETS.node}`
  const tail = (): string => log.split('\n').slice(-40).join('\n')
  return {
    env,
    config,
    health,
    broker: `tcp://${host}:${config.brokerPort}`,
    amqp: `amqp://${host}:${config.amqpPort}`,
    http: `http://${host}:${config.httpPort}`,
    pid: () => child!.pid!,
    log: () => log,
    start(changes, mostFiles) {
      const limit = mostFiles === undefined ? [] : ['prlimit', `--nofile=${mostFiles}`]
      const variables = { ...env, ...changes }
      // A bundle suits no plug-in, and the stacks of its errors do not say which role has failed.
      const main = program === PROGRAM && 'SERVICES_DIR' in variables ? shippedProgram('cli') : program
      const [command, ...words] = [...limit, process.execPath, ...flags, main, 'node']
      // A node stops when this channel closes, so a test that is killed leaves none behind.
      child = spawn(command!, words, {
        cwd,
        // Linux shares the CPU among sessions, and each separate process has one too.
        detached: true,
        env: { ...process.env, ...variables },
        stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      })
      for (const stream of [child.stdout!, child.stderr!])
        stream.setEncoding('utf8').on('data', (text) => (log += text))
      ended = once(child, 'close').then(([code, signal]) => signal ?? code)
      return ended
    },
    async ready() {
      const hasEnded = (): boolean => (child!.exitCode ?? child!.signalCode) !== null
      const isReady = (): Promise<boolean> =>
        fetch(`${health}/healthz`).then(
          ({ ok }) => ok,
          () => false,
        )
      await waitFor(
        async () => hasEnded() || (await isReady()),
        () => `a node to be ready:\n${tail()}`,
        READY_LIMIT_MS,
      )
      assert.ok(!hasEnded(), `a node has ended:\n${tail()}`)
    },
    end(signal = 'SIGTERM') {
      child?.kill(signal)
      return ended
    },
    wipe: () => rmSync(config.dataDir, { recursive: true, force: true }),
  }
}
