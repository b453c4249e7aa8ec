/** The tokens that commands send: those of users, and the one for monitoring. */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import type { TokenStore } from '../../client/client.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { readClusterKey } from '../../platform/keys/cluster-key.ts'
import { monitoringToken } from '../../platform/keys/tokens.ts'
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

/**
 * Keeps tokens in ~/.compasso_tokens, in a file for each cluster and user that only its owner can read.
 * @param brokers identify the cluster, so that no other one is sent its tokens
 */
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

/** Undefined if this user cannot read the cluster's key. */
export function findMonitoringToken({ keysDir }: Pick<Config, 'keysDir'>): string | undefined {
  try {
    return monitoringToken(readClusterKey(keysDir))
  } catch (error) {
    if (error instanceof StartError) return undefined
    throw error
  }
}
