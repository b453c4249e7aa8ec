/** Keeps the lines of the prompt in ~/.compasso_history. Without a usable home folder, the prompt works without the file. */
import { readFileSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'

export const HISTORY_LINES = 1000

const path = (): string => join(homedir(), '.compasso_history')

/** The oldest line first. */
export function readHistory(): string[] {
  try {
    return readFileSync(path(), 'utf8').match(/.+/g) ?? []
  } catch {
    return []
  }
}

/** Reads the file again first, because another prompt may have added lines. */
export function remember(line: string): void {
  const lines = [...readHistory().filter((old) => old !== line), line].slice(-HISTORY_LINES)
  try {
    // Only for the user: the lines include direct messages.
    writeFileSync(path(), `${lines.join('\n')}\n`, { mode: 0o600 })
  } catch {
    // The home folder of a container is read-only.
  }
}
