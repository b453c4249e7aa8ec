/** Keeps tokens in ~/.compasso_tokens, in a file for each cluster and user that only its owner can read. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { TokenStore } from '../../client/client.ts'
import { readText } from '../../platform/text/decode.ts'
import { say } from '../terminal/output.ts'

function home(): string {
  try {
    return homedir()
  } catch {
    // In a container, the user's id may have no home.
    return '/'
  }
}

/** @param brokers identify the cluster, so that no other one is sent its tokens */
export function savedTokens(brokers: readonly string[]): TokenStore & { delete(user: string): void } {
  const folder = join(home(), '.compasso_tokens')
  const pathOf = (user: string): string => join(folder, createHash('sha256').update(`${brokers} ${user}`).digest('hex'))
  return {
    get: (user) => (existsSync(pathOf(user)) ? readText(pathOf(user)).trim() : undefined),
    set(user, token) {
      try {
        mkdirSync(folder, { recursive: true, mode: 0o700 })
        writeFileSync(pathOf(user), token, { mode: 0o600 })
      } catch (error) {
        // The request has taken effect, so the command must not fail.
        say(`you are not logged in, because the token could not be saved: ${(error as Error).message}`)
      }
    },
    delete: (user) => rmSync(pathOf(user), { force: true }),
  }
}
