/** Keeps a connection to one node of a log, and moves on to the next node whenever it fails. */
import type { Entry, FollowerInput, LogLocation } from '../../../core/log-engine/state.ts'
import { StartError } from '../../../platform/base/start-error.ts'
import type { LogAddress } from '../../../platform/config/log-url.ts'
import type { Logger } from '../../../platform/logger/logger.ts'
import { TlsFileError } from '../../../platform/net/tls-files.ts'
import { openEtcd } from './etcd.ts'
import { type Log, type OpenLog, TrimRefused } from './log.ts'
import { openStream } from './stream.ts'

const OPEN: Record<LogAddress['kind'], OpenLog> = { etcd: openEtcd, amqp: openStream }
const OPEN_LIMIT_MS = 4000
const AGAIN_MS = 250
/** The same problem of the same node is logged again after this time. */
const REMIND_MS = 30_000
const TRIM_AGAIN_MS = 10_000
const SILENT = 'it does not answer; it may be cut off, or its cluster may have no quorum'

export type ConnectionOptions = {
  address: LogAddress
  /** The index of the first node to try. */
  first: number
  logger: Logger
  /** The entry at which a new connection begins. */
  from(): LogLocation
  post(input: FollowerInput): void
  fatal(message: string): void
}

export type Connection = Pick<Log, 'append'> & {
  trim(cursor: number): void
  /** Repeats a trim that has not succeeded, if it is time for that. */
  trimAgain(now: number): void
  /** Why the log refuses to be trimmed, if it does. */
  whyUntrimmed(): string | undefined
  /** Gives up the current node, because it is silent. */
  reconnect(): void
  close(): void
}

export function connectLog({ address, first, logger, from, post, fatal }: ConnectionOptions): Connection {
  const toldAt = new Map<string, number>()
  let turn = first
  let log: Log | null = null
  let hasWorked = false
  let wanted: { cursor: number; triedAt: number } | null = null
  let whyUntrimmed: string | undefined
  let attempt = new AbortController()
  let timer = setTimeout(open)
  const currentNode = () => address.nodes[turn % address.nodes.length]!

  function open(): void {
    attempt = new AbortController()
    const { signal } = attempt
    /** The entries that arrive before the follower knows of this connection. */
    const early: Entry[] = []
    const onEntry = (entry: Entry): void => {
      if (signal.aborted) return
      if (log === null) early.push(entry)
      else post({ type: 'entry', entry })
    }
    const onFailure = (error: Error): void => {
      if (!signal.aborted) fail(error)
    }
    timer = setTimeout(() => fail(new Error(SILENT)), OPEN_LIMIT_MS)
    OPEN[address.kind]({ address, node: currentNode(), from: from(), onEntry, onFailure, signal }).then((opened) => {
      if (signal.aborted) return
      clearTimeout(timer)
      log = opened
      hasWorked = true
      post({ type: 'connected' })
      for (const entry of early.splice(0)) onEntry(entry)
    }, onFailure)
  }

  function close(): void {
    clearTimeout(timer)
    attempt.abort()
    log = null
    post({ type: 'disconnected' })
  }

  function fail(error: NodeJS.ErrnoException): void {
    close()
    const { host, port } = currentNode()
    const problem = `the log at ${host}:${port} (LOG_URL) cannot be used: ${error.message || error.code}`
    // Files that have worked may be in the middle of their renewal.
    const mayPass = hasWorked && error instanceof TlsFileError
    if (error instanceof StartError && !mayPass) return fatal(problem)
    const now = performance.now()
    for (const [told, at] of toldAt) if (now - at >= REMIND_MS) toldAt.delete(told)
    if (!toldAt.has(problem)) {
      toldAt.set(problem, now)
      logger.warn(`${problem}; trying ${address.nodes.length > 1 ? 'the next node' : 'again'}`)
    }
    turn++
    timer = setTimeout(open, AGAIN_MS)
  }

  function trim(cursor: number): void {
    const { signal } = attempt
    wanted = { cursor, triedAt: performance.now() }
    log?.trim?.(cursor).then(
      () => {
        if (wanted?.cursor === cursor) wanted = null
        whyUntrimmed = undefined
      },
      (error: Error) => {
        if (signal.aborted) return
        if (!(error instanceof TrimRefused)) return fail(error)
        if (whyUntrimmed === undefined) logger.warn(`the log (LOG_URL) is not compacted: ${error.message}`)
        whyUntrimmed = error.message
      },
    )
  }

  return {
    append(record) {
      try {
        log?.append(record)
      } catch (error) {
        fail(error as Error)
      }
    },
    trim,
    trimAgain(now) {
      if (wanted !== null && now - wanted.triedAt >= TRIM_AGAIN_MS) trim(wanted.cursor)
    },
    whyUntrimmed: () => whyUntrimmed,
    reconnect() {
      if (log !== null) fail(new Error(SILENT))
    },
    close,
  }
}
