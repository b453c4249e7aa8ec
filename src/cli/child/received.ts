/**
 * How `compasso step` tells its worker that the script has received a step's error, so that the done job drops that
 * step. The two share a file, which exists only after such an error. If either cannot use it, the step stays dead.
 */
import { randomUUID } from 'node:crypto'
import { appendFileSync, fstatSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export const newReceivedFile = (): string => join(tmpdir(), `compasso-received-${randomUUID()}`)

/** A shell gives /dev/null as input to a command that it starts with `&`, whose exit code the script may never read. */
const mayRunInBackground = (): boolean => fstatSync(0).isCharacterDevice()

export function noteReceived(path: string | undefined, steps: readonly number[]): void {
  try {
    if (!path || steps.length === 0 || mayRunInBackground()) return
    appendFileSync(path, `${steps.join('\n')}\n`, { mode: 0o600 })
  } catch {
    // The script may run in another container, or on a full disk.
  }
}

/** Removes the file. @returns the numbers of the steps */
export function takeReceived(path: string): number[] {
  try {
    const text = readFileSync(path, 'utf8')
    rmSync(path)
    return (text.match(/^\d+(?=\n)/gm) ?? []).map(Number)
  } catch {
    return []
  }
}
