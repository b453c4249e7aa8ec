/** Scripts for `work` and `serve`, and the processes that they leave. */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { temporaryFolder } from './temporary.ts'
import { waitFor } from './wait.ts'

export function writeScript(t: TestContext, text: string | Buffer, name = 'script'): string {
  const path = join(temporaryFolder(t), name)
  writeFileSync(path, text, { mode: 0o755 })
  return path
}

export const isAlive = (pid: number): boolean =>
  /^\s*[^Z\s]/.test(spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).stdout)

/** Waits for the process id that a script writes to `$0.pid`. That process is killed at the end of the test. */
export async function pidOf(t: TestContext, script: string): Promise<number> {
  const path = `${script}.pid`
  const pid = await waitFor(() => (existsSync(path) && Number(readFileSync(path, 'utf8'))) || null, path)
  t.after(() => void (isAlive(pid) && process.kill(pid, 'SIGKILL')))
  return pid
}

export const hasEnded = (pid: number): Promise<true> => waitFor(() => !isAlive(pid), `the end of process ${pid}`)
