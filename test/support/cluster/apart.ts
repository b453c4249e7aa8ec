/** A cluster without a launcher, as in containers: each process has its own log, and one that is killed stays dead. */
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Config, loadConfig } from '../../../src/platform/config/config.ts'
import { planCluster } from '../../../src/run/launcher/plan.ts'
import { endProcess, startProcess } from '../child.ts'
import { programOf } from '../programs/paths.ts'
import { waitFor } from '../wait.ts'
import { plantKey } from './keys.ts'
import { freeOffset } from './ports.ts'

export type Apart = {
  config: Config
  /** ref, broker, proxy, console, server-1 … */
  names: string[]
  start(...names: string[]): void
  kill(...names: string[]): Promise<void>
  log(name: string): string
  /** Waits until the log of a process matches. */
  shows(name: string, pattern: RegExp): Promise<unknown>
  /** The URL of a path on a process's health port. */
  healthUrl(name: string, path?: string): string
  /** Ends all processes, and removes the data. */
  stop(): Promise<void>
}

/** Chooses the ports and the data directory, but starts no process yet. */
export async function planApart(variables: Record<string, string>): Promise<Apart> {
  const dataDir = mkdtempSync(join(tmpdir(), 'compasso-apart-'))
  const base = { ...variables, DATA_DIR: dataDir }
  const env = { ...base, PORT_OFFSET: String(await freeOffset(base)) }
  const config = loadConfig(env)
  plantKey(config.keysDir)
  const plans = new Map(planCluster(config, env).map((plan) => [plan.name, plan]))
  const running = new Map<string, ChildProcess>()
  const logs = new Map<string, string>()
  const log = (name: string): string => logs.get(name) ?? ''
  const start = (name: string): void => {
    const { role, env } = plans.get(name)!
    const program = programOf(role)
    const child = startProcess([process.execPath, program], { ...env, PATH: process.env.PATH, LOG_FORMAT: 'pretty' })
    child.stdout!.setEncoding('utf8').on('data', (text) => logs.set(name, log(name) + text))
    running.set(name, child)
  }
  const kill = async (...names: string[]): Promise<void> => {
    await Promise.all(names.map((name) => endProcess(running.get(name)!)))
  }
  return {
    config,
    names: [...plans.keys()],
    start: (...names) => names.forEach(start),
    kill,
    log,
    shows: (name, pattern) =>
      waitFor(
        () => pattern.test(log(name)),
        () => `${pattern} in the log of ${name}:\n${log(name)}`,
        60_000,
      ),
    healthUrl: (name, path = '/healthz') => `http://127.0.0.1:${plans.get(name)!.healthPort}${path}`,
    async stop() {
      await kill(...running.keys())
      rmSync(dataDir, { recursive: true, force: true })
    },
  }
}
