/** Starts a script that serves this process until its standard input ends, which happens however this process ends. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Socket } from 'node:net'

export const SH = '/bin/sh'

export type Shell = ChildProcess & { stdin: Socket; stdout: Socket }

/** The script gets no signals that are meant for this process's group, and does not keep this process alive. */
export async function startShell(script: string): Promise<Shell> {
  const shell = spawn(SH, ['-c', `trap '' HUP INT TERM\n${script}`], {
    stdio: ['pipe', 'pipe', 'ignore'],
    env: { PATH: process.env.PATH },
    detached: true,
  }) as Shell
  await once(shell, 'spawn')
  for (const stream of [shell.stdin, shell.stdout]) stream.on('error', () => {}).unref()
  shell.unref()
  return shell
}
