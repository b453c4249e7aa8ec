/** Processes of other programs that a test needs. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'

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
