/** Logs a server's contact with ref: a heartbeat now and then, and when ref stops answering and answers again. */
import type { Logger } from '../../platform/logger/logger.ts'
import type { Data } from '../../protocol/envelope.ts'

const TELL_MS = 9500
/** Heartbeats go out every second, and in between if there is news. Only one a second counts as missed. */
const APART_MS = 900
/** The number of missed heartbeats after which ref is down, if there is no connection to it. */
const DOWN_AFTER = 3
/** The same for an open connection. One to a ref that stands still is closed before that. */
const UNHEARD_AFTER = 8
/** The same for the requests of a server that starts. ref may be starting too. */
const ABSENT_AFTER = 10

type Warning = 'ref is down' | 'ref does not answer'
export type Contact = {
  /** Call this for each heartbeat. @param now monotonic, ms */
  sent(report: Data, isConnected: boolean, now: number): void
  /** Call this each time a request is sent or repeated. */
  asked(isConnected: boolean, now: number): void
  /** Call this for each message from ref. */
  heard(now: number): void
  /** True from a warning until the next message from ref. */
  isAway(): boolean
}

export function createContact(logger: Pick<Logger, 'tell'>, url: string): Contact {
  let toldAt = Number.NEGATIVE_INFINITY
  // Heartbeats are counted, not seconds, so that a server that was paused itself does not blame ref.
  let missed = 0
  let missedAt = Number.NEGATIVE_INFINITY
  let heardAt: number | null = null
  /** The last warning, while ref does not answer. */
  let warned: { text: Warning; isStarting: boolean } | null = null
  const warn = (text: Warning, silent?: unknown): void => {
    const isStarting = silent === undefined
    if (warned?.text !== text || warned.isStarting !== isStarting) logger.tell('warn', text, { ref: url, silent })
    warned = { text, isStarting }
  }
  return {
    isAway: () => warned !== null,
    sent({ rank, position, silent = [] }, isConnected, now) {
      heardAt ??= now
      if (now - missedAt >= APART_MS) {
        if (!isConnected && missed >= DOWN_AFTER) warn('ref is down', silent)
        else if (missed >= UNHEARD_AFTER && warned === null) warn('ref does not answer', silent)
        missed++
        missedAt = now
      }
      if (now - toldAt < TELL_MS) return
      toldAt = now
      logger.tell('info', 'heartbeat', { rank, position, answered: warned === null })
    },
    asked(isConnected, now) {
      heardAt ??= now
      if (!isConnected && ++missed > ABSENT_AFTER && warned === null) warn('ref is down')
    },
    heard(now) {
      if (warned !== null) {
        const text = warned.text === 'ref is down' ? 'ref is back' : 'ref answers again'
        logger.tell('info', text, { away_ms: Math.round(now - (heardAt ?? now)) })
      }
      warned = null
      missed = 0
      heardAt = now
    },
  }
}
