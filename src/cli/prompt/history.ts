/** Keeps the lines of the prompt in ~/.compasso_history. Without a usable home folder, the prompt works without the file. */
import { readFileSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'

export const HISTORY_LINES = 1000

/** `call` takes passwords and tokens as values, and people type a password after `login NAME` by mistake. */
const MAY_HAVE_SECRET = /password|token\W*[=:]|\b(login|register_user)\s+\S+\s+\S/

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
  if (MAY_HAVE_SECRET.test(line)) return
  const lines = [...readHistory().filter((old) => old !== line), line].slice(-HISTORY_LINES)
  try {
    // Only for the user: the lines include direct messages.
    writeFileSync(path(), `${lines.join('\n')}\n`, { mode: 0o600 })
  } catch {
    // The home folder of a container is read-only.
  }
}
