/** Processes of other programs that a test needs. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { waitFor } from './wait.ts'

/** Starts a process that the kernel kills when the test's process ends, however that happens. Nobody has to read its output. */
export function startProcess(command: readonly string[], env: NodeJS.ProcessEnv): ChildProcess {
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
    env,
    cwd: env.HOME,
    // Linux shares the processor among sessions, and every process of a Compasso cluster has its own.
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  child.stdout.resume()
  child.stderr.resume()
  return child
}

export const hasEnded = (child: ChildProcess): boolean => child.exitCode !== null || child.signalCode !== null

export async function endProcess(child: ChildProcess | null, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
  if (child === null || hasEnded(child)) return
  child.kill(signal)
  await once(child, 'exit')
}

/**
 * Ends what killed processes have left running, before their folder is removed. A RabbitMQ node, for one, starts
 * another Erlang every minute, in a session of its own, which creates a missing cookie and may start a port mapper.
 * @param folder the caller's own temporary folder; the orphans are the processes whose HOME is in it
 */
export async function endOrphans(folder: string): Promise<void> {
  const isAtHome = (variable: string): boolean => `${variable}/`.startsWith(`HOME=${folder}/`)
  await waitFor(() => {
    const orphans = readdirSync('/proc').filter((name) => /^\d+$/.test(name) && variablesOf(name).some(isAtHome))
    for (const pid of orphans)
      try {
        process.kill(Number(pid), 'SIGKILL')
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
      }
    return orphans.length === 0
  }, `the processes in ${folder} to end`)
}

/** Empty for a process that has ended, or is another user's. */
function variablesOf(pid: string): string[] {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0')
  } catch {
    return []
  }
}
