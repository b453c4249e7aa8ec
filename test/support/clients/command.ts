/** Runs the command `compasso` as a process, as a person would, and collects its output and exit code. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { bundledProgram, CLUSTER_NODE, hasBundles } from '../programs/paths.ts'
import { waitFor } from '../wait.ts'

export const PROGRAM = join(import.meta.dirname, '..', '..', '..', '..', 'bin', 'compasso.mjs')

/** On a busy machine any command may say these lines, so `Ended` leaves them out. `printed` sees them. */
const SLOW = /^compasso: (no answer yet|this answer is stale): .*\n/gm

export type Ended = { code: number | null; out: string; errors: string }
export type Running = {
  child: ChildProcess
  out(): string
  errors(): string
  /** Resolves when the command has printed this text. */
  printed(text: string | RegExp): Promise<void>
  ended: Promise<Ended>
}

/** Starts the command, without colours, and without the variable CI of the test run, which would change its output. */
export function startCommand(args: readonly string[], env: Readonly<Record<string, string>> = {}): Running {
  const { CI: _, ...inherited } = process.env
  // Plug-ins must share their packages with the command, and NODE_DEBUG is for seeing which modules it loads.
  const isShipped = env.SERVICES_DIR !== undefined || env.NODE_DEBUG !== undefined
  const program = isShipped || !hasBundles() ? PROGRAM : bundledProgram('cli')
  const child = spawn(CLUSTER_NODE, [program, ...args], {
    env: { ...inherited, NO_COLOR: '1', ...env },
    timeout: 120_000,
  })
  let out = ''
  let errors = ''
  child.stdout.setEncoding('utf8').on('data', (text) => {
    out += text
  })
  child.stderr.setEncoding('utf8').on('data', (text) => {
    errors += text
  })
  child.stdin.on('error', () => {})
  const ended = once(child, 'close').then(([code]): Ended => ({ code, out, errors: errors.replace(SLOW, '') }))
  return {
    child,
    out: () => out,
    errors: () => errors,
    async printed(text) {
      const has = (): boolean => (typeof text === 'string' ? (out + errors).includes(text) : text.test(out + errors))
      await waitFor(has, () => `${text}; printed\n${out}${errors}`)
    },
    ended,
  }
}

/** Runs the command to its end. @param input its standard input */
export async function compasso(
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  input = '',
): Promise<Ended> {
  const running = startCommand(args, env)
  running.child.stdin!.end(input)
  return running.ended
}
