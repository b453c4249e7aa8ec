/** Looks at the new log, and appends its first entry (M4). */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { makeRecord, readRecord } from '../../core/log-engine/record.ts'
import type { Entry, FollowerInput } from '../../core/log-engine/state.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { LogAddress } from '../../platform/config/log-url.ts'
import { createLogger } from '../../platform/logger/logger.ts'
import { connectLog } from '../../server/log-engine/drivers/connection.ts'
import type { Plan } from './plan.ts'

/**
 * A log does not say where it ends, so it counts as empty after this long without an entry, ms. If that is wrong, it
 * gets a record without effect, and is refused when its first entry arrives.
 */
const QUIET_MS = 1000
/** A record that has not come back after this long is appended again, through the next node, ms. */
const AGAIN_MS = 5000
const LOOK_MS = 20
/** Each node may fail this often. A log that has just been started may still be electing its leader. */
const ROUNDS = 3

/** No node of the log can be used now. */
export class LogUnreachable extends Error {}

export type NewLog = {
  /** The identity of the log, if an earlier run has begun it. */
  readonly identity: string | null
  /** Appends the first entry, unless it is there already. @throws as `openNewLog` */
  begin(): Promise<Entry>
  close(): void
}

/**
 * Connects to a log, and appends nothing.
 * @param isOwnCluster whether a start that is there already may have this identity
 * @throws {StartError} if the log has anything but the start of this plan, or refuses the login
 * @throws {LogUnreachable}
 */
export async function openNewLog(
  address: LogAddress,
  { start, donor }: Pick<Plan, 'start' | 'donor'>,
  isOwnCluster = (cluster: string): boolean => cluster === start.cluster,
): Promise<NewLog> {
  const { cluster, clock, position, digest } = start
  let first: Entry | null = null
  let heardAt: number | null = null
  let failure: Error | null = null
  let problems = 0
  let problem = ''

  const take = (input: FollowerInput): void => {
    heardAt = input.type === 'disconnected' ? null : performance.now()
    if (input.type === 'disconnected') problems++
    if (input.type !== 'entry') return
    const record = readRecord(input.entry.bytes)
    const isOwn = record?.type === 'start' && isOwnCluster(record.cluster) && record.position === position
    if (isOwn && record.digest === digest && (first !== null || input.entry.offset === 1)) first ??= input.entry
    else failure ??= notEmpty(address, record?.cluster === cluster ? 'this cluster' : 'another cluster or program')
  }
  const write = (line: string): void => {
    problem = String(JSON.parse(line).msg).replace(/; trying [\w ]+$/, '')
  }
  const connection = connectLog({
    address,
    first: 0,
    logger: createLogger({ logLevel: 'warn', logFormat: 'json' }, 'new-log', { write }),
    from: () => ({ offset: 0, cursor: 0 }),
    post: take,
    fatal(message) {
      failure ??= new StartError(message)
    },
  })
  const until = async (isDone: () => boolean): Promise<void> => {
    for (; failure === null && problems < ROUNDS * address.nodes.length; await sleep(LOOK_MS)) if (isDone()) return
    connection.close()
    throw failure ?? new LogUnreachable(problem)
  }

  await until(() => heardAt !== null && performance.now() - heardAt >= QUIET_MS)
  const session = randomBytes(8).toString('hex')
  return {
    get identity() {
      return first && readRecord(first.bytes)!.session
    },
    async begin() {
      for (let attempt = 1; ; attempt++) {
        await until(() => heardAt !== null)
        if (first !== null) return first
        const sender = { cluster, rank: donor, session, attempt, clock, saved: 0 }
        connection.append(makeRecord(sender, { type: 'start', position, digest }, ''))
        const due = performance.now() + AGAIN_MS
        await until(() => first !== null || heardAt === null || performance.now() >= due)
        if (first === null) connection.reconnect()
      }
    },
    close: connection.close,
  }
}

const notEmpty = ({ shown }: LogAddress, user: string): StartError =>
  new StartError(
    `the log at ${shown} (LOG_URL) is not empty: it has entries of ${user}. ` +
      'Set LOG_URL to an etcd with an empty data folder, or to a new virtual host of RabbitMQ',
  )
