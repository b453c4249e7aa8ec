/** Connects to a log as a server does, without a cluster. */
import type { TestContext } from 'node:test'
import { loadConfig } from '../../../src/platform/config/config.ts'
import type { Logger } from '../../../src/platform/logger/logger.ts'
import { type Connection, connectLog } from '../../../src/server/log-engine/drivers/connection.ts'
import { waitFor } from '../wait.ts'

const LIMIT_MS = 60_000

export type Reader = {
  connection: Connection
  /** Each begins with `warning: ` or `fatal: `. */
  problems: string[]
  isConnected(): boolean
  /** Appends a record, again on each new connection, and waits until it is read back. */
  write(text: string): Promise<void>
  /** Waits for a problem that matches. */
  says(problem: RegExp): Promise<void>
}

export function openReader(t: TestContext, env: Record<string, string>): Reader {
  const problems: string[] = []
  const read = new Set<string>()
  let isConnected = false
  let pending: Buffer | null = null
  const connection = connectLog({
    address: loadConfig(env).logAddress!,
    first: 0,
    logger: { warn: (text: string) => void problems.push(`warning: ${text}`) } as Logger,
    from: () => ({ offset: 0, cursor: 0 }),
    fatal: (text) => void problems.push(`fatal: ${text}`),
    post(input) {
      if (input.type === 'entry') read.add(Buffer.from(input.entry.bytes).toString())
      else isConnected = input.type === 'connected'
      if (input.type === 'connected' && pending !== null) connection.append(pending)
    },
  })
  t.after(connection.close)
  const until = async (isDone: () => boolean, what: string): Promise<void> => {
    await waitFor(isDone, () => `${what}; the problems were\n${problems.join('\n')}`, LIMIT_MS)
  }
  return {
    connection,
    problems,
    isConnected: () => isConnected,
    async write(text) {
      pending = Buffer.from(text)
      if (isConnected) connection.append(pending)
      await until(() => read.has(text), `the record "${text}"`)
      pending = null
    },
    says: (problem) => until(() => problems.some((one) => problem.test(one)), String(problem)),
  }
}

/** Connects, and waits for a problem that matches. */
export async function expectProblem(t: TestContext, env: Record<string, string>, problem: RegExp): Promise<void> {
  const { says, connection } = openReader(t, env)
  await says(problem)
  connection.close()
}
