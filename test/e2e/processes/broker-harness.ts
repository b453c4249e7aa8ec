/** Runs the real processes for the tests of broker and proxy, on free ports. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { testKeysDir } from '../../support/cluster/keys.ts'

/** The compiled sources: this file runs from dist/test/e2e. */
const dist = fileURLToPath(new URL('../../../', import.meta.url))
export const root = fileURLToPath(new URL('../../../../', import.meta.url))
export const LIMIT_MS = 30_000

export type Running = {
  child: ChildProcess
  /** Everything that it has written so far. */
  output(): string
  /** Sends SIGTERM. @returns the exit code */
  stop(): Promise<number | null>
}

/** Ports that were free a moment ago. */
export async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer())
  const ports: number[] = []
  for (const server of servers) {
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    ports.push((server.address() as { port: number }).port)
  }
  for (const server of servers) {
    server.close()
    await once(server, 'close')
  }
  return ports
}

export const local = (port: number): string => `tcp://127.0.0.1:${port}`

/** A DATA_DIR that is removed when the test file ends. In a shared one, a broker would find another test's cluster. */
export function newDataDir(): string {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-role-'))
  folders.push(folder)
  return folder
}

const folders: string[] = []
process.on('exit', () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true })
})

/** Runs a role's main.js with the environment given. */
export function startRole(role: string, env: Record<string, string | number>): Running {
  const given = Object.fromEntries(Object.entries(env).map(([name, value]) => [name, String(value)]))
  const child = spawn(process.execPath, [`${dist}src/${role}/main.js`], {
    env: {
      PATH: process.env.PATH,
      BIND_HOST: '127.0.0.1',
      LOG_FORMAT: 'json',
      HEALTH_PORT: '0',
      KEYS_DIR: testKeysDir(),
      DATA_DIR: newDataDir(),
      ...given,
    },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  return watch(child)
}

/** Follows a child's output. */
export function watch(child: ChildProcess): Running {
  let text = ''
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => (text += chunk))
  const exited = once(child, 'exit')
  return {
    child,
    output: () => text,
    async stop() {
      child.kill('SIGTERM')
      await exited
      return child.exitCode
    },
  }
}

/** Waits for a condition. */
export async function until(condition: () => boolean | Promise<boolean>, what: string): Promise<void> {
  const limit = Date.now() + LIMIT_MS
  while (!(await condition())) {
    assert.ok(Date.now() < limit, `still waiting: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
}

export async function health(port: number): Promise<{ status: number; body: Record<string, unknown> } | null> {
  try {
    const response = await fetch(`http://127.0.0.1:${port}/healthz`)
    return { status: response.status, body: (await response.json()) as Record<string, unknown> }
  } catch {
    return null
  }
}

/** Runs a test's body, and afterwards, even if it fails, the registered cleanups, newest first. */
export async function withCleanup(body: (atEnd: (undo: () => unknown) => void) => Promise<void>): Promise<void> {
  const undos: (() => unknown)[] = []
  try {
    await body((undo) => undos.push(undo))
  } finally {
    for (const undo of undos.reverse()) await undo()
  }
}

/** Why the tests in Python cannot run, or false. In CI a missing package is an error. */
export function pythonIsMissing(): string | false {
  try {
    execFileSync('/usr/bin/python3', ['-c', 'import zmq, msgpack'], { stdio: 'pipe' })
    return false
  } catch (error) {
    if (process.env.CI) throw error
    return 'python3-zmq and python3-msgpack are not installed'
  }
}
