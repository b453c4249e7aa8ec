/** Logs when the cluster stops answering the console, with the cause, and when it answers again. */
import { slackMs } from '../../platform/base/own-slack.ts'
import type { Config } from '../../platform/config/config.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import type { ClientCredentials } from '../../platform/net/credentials.ts'
import { dial } from '../../platform/net/zmtp/zmtp.ts'
import type { Cause } from '../../protocol/log-messages.ts'
import type { Processes } from './processes.ts'
import { rosterFromRef, rosterFromServers } from './roster.ts'

/** Long enough for a process on a busy machine, which must not be called down. */
const LIMIT_MS = 6000
/** A cluster that has never answered may be starting for this long, ms. */
const START_MS = 15_000
/** Each look for the cause costs handshakes, so the next one waits for this many times the slack. */
const SLACKS = 20

type Addresses = Pick<Config, 'brokerUrls' | 'refUrl'>

/** @returns a function to call after each check, with the reason if it has failed */
export function createOutageLog(
  logger: Logger,
  config: Addresses,
  key: ClientCredentials | undefined,
  processes: Processes,
): (why: string | undefined) => void {
  let quietUntil = performance.now() + START_MS
  let isAnswering = false
  let isLooking = false
  let lookedAt = Number.NEGATIVE_INFINITY
  let told: Cause | null = null
  return (why) => {
    if (why === undefined) {
      if (!isAnswering) logger.tell('info', 'the cluster answers', {})
      isAnswering = true
      quietUntil = 0
      told = null
      return
    }
    isAnswering = false
    if (isLooking || performance.now() < Math.max(quietUntil, lookedAt + SLACKS * slackMs())) return
    isLooking = true
    void findCause(config, key, processes).then((cause) => {
      isLooking = false
      lookedAt = performance.now()
      // When a missing process is back, the servers need a moment. That is no new cause.
      if (isAnswering || cause === told || (cause === 'slow' && told !== null)) return
      told = cause
      logger.tell('warn', 'the cluster does not answer', { why, cause })
    })
  }
}

async function findCause(
  { brokerUrls, refUrl }: Addresses,
  key: ClientCredentials | undefined,
  processes: Processes,
): Promise<Cause> {
  const [roster, ...brokers] = await Promise.all([
    rosterFromRef(refUrl, LIMIT_MS).then((fromRef) => fromRef ?? rosterFromServers(processes, LIMIT_MS)),
    ...brokerUrls.map((url) => isUp(url, key)),
  ])
  if (!brokers.includes(true)) return 'broker'
  if (roster === null) return 'ref'
  const running = roster.servers.filter(({ alive }) => alive).length
  if (running === 0) return 'servers'
  return running < (roster.view?.quorum ?? 0) ? 'majority' : 'slow'
}

/** Whether a process takes part in a handshake, even if it refuses the key. */
function isUp(url: string, credentials: ClientCredentials | undefined): Promise<boolean> {
  return new Promise((resolve) => {
    const end = (hasAnswered: boolean): void => {
      clearTimeout(timer)
      resolve(hasAnswered)
      setImmediate(() => connection.close())
    }
    const timer = setTimeout(end, LIMIT_MS, false)
    const connection = dial(url, {
      port: 'clients',
      credentials,
      heartbeats: false,
      onMessage() {},
      onOpen: () => end(true),
      onRefused: () => end(true),
    })
  })
}
