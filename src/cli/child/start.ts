/** Starts a command under the guard, and in a session of its own, so that it can finish its work after Ctrl-C. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync } from 'node:fs'
import { Socket } from 'node:net'
import { constants } from 'node:os'
import { guard, requireGuard } from './guard.ts'
import { makePipes } from './pipes.ts'
import { findProgram } from './program.ts'
import { SH } from './shell.ts'

export type Started = { child: ChildProcess; stdin: Socket; stdout: Socket; stderr: Socket }

const IS_POSIX = process.platform !== 'win32'

/** @param variables in addition to those of this process */
export async function start(command: readonly string[], variables: Record<string, string>): Promise<Started> {
  const env = { ...process.env }
  // No variable can hold this character.
  for (const [name, value] of Object.entries(variables)) env[name] = value.replaceAll('\0', '')
  if (IS_POSIX) await requireGuard()
  const pipes = await makePipes()
  try {
    const child = spawnAsShell(command, { env, detached: IS_POSIX, stdio: pipes?.theirs ?? 'pipe' })
    if (child.pid === undefined) throw (await once(child, 'error'))[0]
    guard(child.pid)
    const streams = pipes?.ours.map((fd, i) => new Socket({ fd, writable: i === 0, readable: i > 0 })) ?? child.stdio
    const [stdin, stdout, stderr] = streams as [Socket, Socket, Socket]
    return { child, stdin, stdout, stderr }
  } catch (error) {
    for (const end of pipes?.ours ?? []) closeSync(end)
    throw error
  } finally {
    for (const end of pipes?.theirs ?? []) closeSync(end)
  }
}

/** A shell gives a script without `#!` to sh. With glibc, `spawn` does that itself. */
function spawnAsShell([program = '', ...args]: readonly string[], options: SpawnOptions): ChildProcess {
  try {
    return spawn(program, args, options)
  } catch (error) {
    if (!IS_POSIX || (error as NodeJS.ErrnoException).errno !== -constants.errno.ENOEXEC) throw error
    return spawn(SH, [findProgram(program) ?? program, ...args], options)
  }
}
