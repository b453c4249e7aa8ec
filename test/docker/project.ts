/** A Compose project for one test file, with a name, an image, host ports and a data folder of its own. */

import { type ExecFileOptions, execFile } from 'node:child_process'
import { chownSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after } from 'node:test'
import { promisify } from 'node:util'
import { freeOffset } from '../support/cluster/ports.ts'
import { waitFor } from '../support/wait.ts'

export const MINUTE_MS = 60_000
/** Somebody who is neither root nor the image's own user, wherever a test may give files away. */
export const owner =
  process.getuid?.() === 0 ? { uid: 4321, gid: 4322 } : { uid: process.getuid!(), gid: process.getgid!() }

const CHECKOUT = join(import.meta.dirname, '..', '..', '..')
const HOST_PORTS = {
  BROKER_HOST_PORT: 5555,
  PROXY_OUT_HOST_PORT: 5558,
  HTTP_HOST_PORT: 8080,
  BROKER2_HOST_PORT: 5556,
  PROXY2_OUT_HOST_PORT: 5557,
  AMQP_HOST_PORT: 5559,
  AMQP2_HOST_PORT: 5560,
}
const run = promisify(execFile)

export type Container = { Name: string; Service: string; State: string; Health: string }

export type Project = {
  name: string
  /** It is alone in a folder of the project's own. */
  dataDir: string
  /** What Compose is run with. A change counts from the next command on. */
  env: NodeJS.ProcessEnv
  docker(...args: string[]): Promise<string>
  compose(...args: string[]): Promise<string>
  /** The containers of a service, stopped ones too, in the order of their names. */
  containers(service: string): Promise<Container[]>
  waitHealthy(service: string): Promise<void>
  /** Sends an HTTP request from the container of a service. */
  fetchFrom(service: string, url: string, options?: RequestInit): Promise<{ status: number; text: string }>
}

/** Starts nothing. Call it at the top of a test file: all that the project made is removed after the last test. */
export async function createProject(label: string, variables: NodeJS.ProcessEnv = {}): Promise<Project> {
  const name = `compasso-${label}-${process.pid}`
  const folder = mkdtempSync(join(tmpdir(), 'compasso-docker-'))
  const dataDir = join(folder, 'data')
  mkdirSync(dataDir)
  for (const path of [folder, dataDir]) chownSync(path, owner.uid, owner.gid)
  const env: NodeJS.ProcessEnv = { ...process.env, COMPOSE_PROJECT_NAME: name, IMAGE: name, DATA_DIR: dataDir }
  const offset = await freeOffset({})
  for (const [variable, port] of Object.entries(HOST_PORTS)) env[variable] = String(port + offset)
  Object.assign(env, variables)

  async function docker(...args: string[]): Promise<string> {
    const options: ExecFileOptions = { cwd: CHECKOUT, env, timeout: 10 * MINUTE_MS, maxBuffer: 512 << 20 }
    return String((await run('docker', args, options)).stdout)
  }
  const compose = (...args: string[]): Promise<string> => docker('compose', ...args)

  async function containers(service: string): Promise<Container[]> {
    // Compose prints a list or, in later releases, one object a line.
    const text = (await compose('ps', '--all', '--format', 'json', service)).trim()
    const lines = text.split('\n').filter(Boolean)
    const all: Container[] = text.startsWith('[') ? JSON.parse(text) : lines.map((line) => JSON.parse(line))
    return all.sort((a, b) => a.Name.localeCompare(b.Name))
  }

  async function waitHealthy(service: string): Promise<void> {
    const healthy = async (): Promise<boolean> =>
      (await containers(service)).every(({ Health }) => Health === 'healthy')
    await waitFor(healthy, `every ${service} to be healthy`, 2 * MINUTE_MS, 500)
  }

  const fetchFrom: Project['fetchFrom'] = async (service, url, options = {}) => {
    const script = `const response = await fetch(...${JSON.stringify([url, options])})
      console.log(JSON.stringify({ status: response.status, text: await response.text() }))`
    return JSON.parse(await compose('exec', '-T', service, 'node', '--input-type=module', '--eval', script))
  }

  after(async () => {
    const profiles = ['--profile', 'redundant', '--profile', 'amqp']
    await compose(...profiles, 'down', '--volumes', '--remove-orphans', '--timeout', '5').catch(() => {})
    await docker('image', 'rm', '--force', name).catch(() => {})
    rmSync(folder, { recursive: true, force: true })
  })
  return { name, dataDir, env, docker, compose, containers, waitHealthy, fetchFrom }
}
