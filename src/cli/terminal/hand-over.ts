/** Runs another program on this terminal. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { EXIT } from '../failure.ts'

/** @returns the program's exit code */
export async function handOver(program: string, args: readonly string[]): Promise<number> {
  const [code] = await once(spawn(program, args, { stdio: 'inherit' }), 'close')
  return code ?? EXIT.interrupted
}
