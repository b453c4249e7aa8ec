/** A cluster for one run of the rules. The kit is a plain client, so it cannot erase the channels that it creates. */
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { tryPort } from '../../../cluster/checks.ts'
import { readLines } from '../../../cluster/launch.ts'
import { planCluster, portsOf } from '../../../cluster/plan.ts'
import { type Environment, loadConfig, VARIABLE_NAMES } from '../../../platform/config/config.ts'
import type { LogMessage } from '../../../protocol/log-messages.ts'
import { Failure } from '../../failure.ts'
import { beforeLeaving } from '../../terminal/signals.ts'

const LAUNCHER = join(import.meta.dirname, '..', '..', '..', 'cluster', 'main.js')
/** Port offsets that are far from those that people choose, and keep all ports below the ephemeral ones. */
const OFFSETS = { first: 10_100, step: 200, count: 60 }

type Endpoints = { broker: string; proxy: string }

/** Starts a cluster with the default configuration in a temporary folder, and removes it after use. */
export async function withScratchCluster<T>(use: (endpoints: Endpoints) => Promise<T>): Promise<T> {
  const env = await withFreePorts()
  const folder = mkdtempSync(join(tmpdir(), 'compasso-conformance-'))
  // With an IPC channel, the cluster stops even if this process is killed.
  const launcher = spawn(process.execPath, [LAUNCHER], {
    cwd: folder,
    env,
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
  })
  const closed = once(launcher, 'close')
  const remove = async (): Promise<void> => {
    launcher.kill()
    await closed
    rmSync(folder, { recursive: true, force: true })
  }
  beforeLeaving(remove)
  const ready = new Promise<Endpoints>((resolve, reject) => {
    readLines(launcher.stdout!, (line) => {
      if (!line.includes(`"msg":"${'cluster ready' satisfies LogMessage}"`)) return
      const { broker, proxy } = JSON.parse(line) as Endpoints
      resolve({ broker, proxy })
    })
    launcher.once('close', () => reject(new Failure('the temporary cluster did not start')))
  })
  return ready.then(use).finally(remove)
}

async function withFreePorts(): Promise<Environment> {
  const foreign = Object.fromEntries(Object.entries(process.env).filter(([name]) => !VARIABLE_NAMES.includes(name)))
  for (let attempt = 0; attempt < OFFSETS.count; attempt++) {
    const offset = OFFSETS.first + OFFSETS.step * randomInt(OFFSETS.count)
    const env = { ...foreign, PORT_OFFSET: String(offset), BOTS: '0', LOG_FORMAT: 'json' }
    const config = loadConfig(env)
    const ports = portsOf(config, planCluster(config, env))
    const errors = await Promise.all(ports.map(({ port }) => tryPort(config.bindHost, port)))
    if (errors.every((error) => error === null)) return env
  }
  throw new Failure('there are no free ports for a temporary cluster')
}
