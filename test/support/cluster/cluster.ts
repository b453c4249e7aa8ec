/** Runs a real cluster for tests, as `npm start` does, with its own ports and data directory. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Config, loadConfig } from '../../../src/platform/config/config.ts'
import { planCluster } from '../../../src/run/launcher/plan.ts'
import { assertPrefixes, type PublicFiles, publicFilesIn } from '../files.ts'
import { CLUSTER_NODE, programFolderIn, programOf, shippedProgram } from '../programs/paths.ts'
import { waitFor } from '../wait.ts'
import { plantKey } from './keys.ts'
import { freeOffset } from './ports.ts'

export { areEqual, assertPrefixes, linesOf, type PublicFiles } from '../files.ts'
export { waitFor } from '../wait.ts'

export type ClusterOptions = {
  servers?: number
  bots?: number
  /** Additional variables, which override all others. */
  env?: Record<string, string>
  /** An existing data directory; by default a new one, which `stop` removes. */
  dataDir?: string
  /** The working directory, in which the processes look for `.env`. */
  cwd?: string
  /** The port offset of an earlier cluster, to use its ports again. */
  portOffset?: number
  /** A module that the launcher imports before anything else. */
  preload?: string
  /** Whether the cluster makes its key itself, instead of getting the one of keys.ts. */
  ownKey?: boolean
  /** Runs the files that users get, even if there are bundles. For tests of the start itself, and of memory. */
  asShipped?: boolean
  /** A compiled checkout, perhaps of another version, whose shipped files run in place of this build's. */
  root?: string
}
/** ref, broker, proxy, server-1 …, bot-1 … */
export type ProcessName = string
export type LogRecord = Record<string, unknown>

export type Cluster = {
  config: Config
  dataDir: string
  portOffset: number
  launcherPid: number
  /** Resolves at `cluster ready`; rejects if the launcher ends before. */
  ready: Promise<void>
  /** Every line written so far, on standard output and standard error. */
  log(): string
  /** The log lines that are JSON, parsed. */
  records(): LogRecord[]
  /** Calls the listener for every further record. */
  onRecord(listener: (record: LogRecord) => void): void
  /** The current process id; undefined before the first start. */
  pid(name: ProcessName): number | undefined
  /** Signals a process, by default with SIGKILL. If it dies, the launcher starts it again. */
  kill(name: ProcessName, signal?: NodeJS.Signals): void
  /** How often it was started. */
  starts(name: ProcessName): number
  /**
   * Resolves when a killed process has been started again and is ready.
   * @param startsBefore `starts(name)` before the kill
   */
  back(name: ProcessName, startsBefore: number, limitMs?: number): Promise<void>
  healthUrl(name: ProcessName): string
  isReady(name: ProcessName): Promise<boolean>
  publicFiles(): PublicFiles
  /** Checks that each file is a prefix of its longest copy at this moment. */
  assertPrefixes(): void
  /**
   * Ends the cluster like Ctrl-C, and removes its data. Fails if this takes more than 10 s or the exit code is not 0. Further
   * calls have no effect.
   */
  stop(options?: { keepData?: boolean }): Promise<void>
  /** Kills the launcher and all processes at once with SIGKILL, and keeps the data. */
  killAll(): Promise<void>
}

const READY_LIMIT_MS = 60_000
const STOP_LIMIT_MS = 10_000
/** After this time the launcher is considered to hang. */
const HANGS_MS = 60_000

/** Starts a cluster, but does not wait until it is ready. */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const { servers = 3, bots = 0 } = options
  const dataDir = options.dataDir ?? mkdtempSync(join(tmpdir(), 'compasso-e2e-'))
  const base = { REPLICAS: String(servers), BOTS: String(bots), DATA_DIR: dataDir, LOG_FORMAT: 'json', ...options.env }
  const portOffset = options.portOffset ?? (await freeOffset(base))
  const env: Record<string, string> = { ...base, PORT_OFFSET: String(portOffset) }
  const config = loadConfig(env)
  if (options.ownKey !== true) plantKey(config.keysDir)
  const preloaded = options.preload === undefined ? [] : ['--import', options.preload]
  // Plug-ins may import packages, and must share them with the server.
  const isShipped = options.asShipped === true || config.servicesDir !== null
  const own = isShipped ? shippedProgram('cluster') : programOf('cluster')
  const program = options.root === undefined ? own : join(programFolderIn(options.root, 'cluster'), 'main.js')
  const launcher = spawn(CLUSTER_NODE, [...preloaded, program], {
    env: { ...process.env, ...env },
    cwd: options.cwd,
    // A process group of its own, so that Ctrl-C reaches only the test, which may have something to do first.
    detached: true,
    // The launcher stops when this channel closes, so a test that fails or is killed leaves no cluster behind.
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  })
  const closed = once(launcher, 'close') as Promise<[number | null, NodeJS.Signals | null]>
  const output = follow([launcher.stdout!, launcher.stderr!])
  const killEverything = (): void => {
    launcher.kill('SIGKILL')
    for (const pids of output.pids.values()) killIfThere(pids.at(-1)!)
  }
  let stopped: Promise<void> | null = null
  const stop = async (keepData: boolean): Promise<void> => {
    const from = Date.now()
    launcher.kill('SIGINT')
    const end = await Promise.race([closed, sleep(HANGS_MS, null, { ref: false })])
    if (end === null) {
      killEverything()
      throw new Error(`the launcher did not end within ${HANGS_MS / 1000} s:\n${output.tail()}`)
    }
    const [code, signal] = end
    assert.equal(signal ?? code, 0, `the launcher did not end cleanly:\n${output.tail()}`)
    assert.ok(Date.now() - from < STOP_LIMIT_MS, `stopping took ${Date.now() - from} ms`)
    if (!keepData) rmSync(dataDir, { recursive: true, force: true })
  }
  const pid = (name: ProcessName): number | undefined => output.pids.get(name)?.at(-1)
  const starts = (name: ProcessName): number => output.pids.get(name)?.length ?? 0
  const healthPorts = new Map(planCluster(config, env).map((plan) => [plan.name, plan.healthPort]))
  const healthUrl = (name: ProcessName): string => `http://127.0.0.1:${healthPorts.get(name)}/healthz`
  const isReady = (name: ProcessName): Promise<boolean> =>
    fetch(healthUrl(name)).then(
      (response) => response.ok,
      () => false,
    )
  const ready = becomeReady(output, closed)
  // Without this, a failed start would be an unhandled rejection in tests that do not wait for `ready`.
  ready.catch(() => {})
  return {
    config,
    dataDir,
    portOffset,
    launcherPid: launcher.pid!,
    ready,
    log: output.text,
    records: () => output.records,
    onRecord: (listener) => output.listeners.push(listener),
    pid,
    starts,
    healthUrl,
    isReady,
    kill: (name, signal = 'SIGKILL') => {
      const target = pid(name)
      assert.ok(target !== undefined, `${name} was never started`)
      process.kill(target, signal)
    },
    back: async (name, startsBefore, limitMs) => {
      await waitFor(() => starts(name) > startsBefore, `${name} to be started again`)
      await waitFor(() => isReady(name), `${name} to be ready again`, limitMs)
    },
    publicFiles: () => publicFilesIn(dataDir),
    assertPrefixes: () => assertPrefixes(publicFilesIn(dataDir)),
    stop: ({ keepData = false } = {}) => {
      stopped ??= stop(keepData)
      return stopped
    },
    killAll: async () => {
      stopped = Promise.resolve()
      killEverything()
      await closed
      await waitFor(() => [...output.pids.values()].every((pids) => !isThere(pids.at(-1)!)), 'all processes to be gone')
    },
  }
}

async function becomeReady(output: Output, closed: Promise<[number | null, NodeJS.Signals | null]>): Promise<void> {
  let ended: string | null = null
  void closed.then(([code, signal]) => {
    ended = `code ${code}, signal ${signal}`
  })
  await waitFor(
    () => output.ready() || ended,
    () => `cluster ready; the log ends\n${output.tail()}`,
    READY_LIMIT_MS,
  )
  if (!output.ready()) throw new Error(`the launcher ended before the cluster was ready (${ended}):\n${output.tail()}`)
}

type Output = {
  records: LogRecord[]
  listeners: ((record: LogRecord) => void)[]
  pids: Map<ProcessName, number[]>
  text(): string
  tail(): string
  ready(): boolean
}

function follow(streams: NodeJS.ReadableStream[]): Output {
  const lines: string[] = []
  const records: LogRecord[] = []
  const listeners: Output['listeners'] = []
  const pids = new Map<ProcessName, number[]>()
  let ready = false
  const read = (line: string): void => {
    lines.push(line)
    if (!line.startsWith('{')) return
    const record = JSON.parse(line) as LogRecord
    records.push(record)
    if (record.process === 'cluster') {
      const name = String(record.child)
      if (record.msg === 'cluster ready') ready = true
      if (record.msg === 'started') pids.set(name, [...(pids.get(name) ?? []), Number(record.child_pid)])
    }
    for (const listener of listeners) listener(record)
  }
  for (const input of streams) createInterface({ input }).on('line', read)
  const text = (): string => lines.join('\n')
  const tail = (): string => lines.slice(-40).join('\n')
  return { records, listeners, pids, text, tail, ready: () => ready }
}

function killIfThere(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The process has already ended.
  }
}

export function isThere(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}
