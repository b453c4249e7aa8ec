/** The logger. It writes each record at once, so a crash loses none. */

import pino from 'pino'
import { escapeJson } from '../../protocol/escape.ts'
import type { Level, Tell } from '../../protocol/log-messages.ts'
import type { Config } from '../config/config.ts'
import { createLogOutput } from './log-output.ts'
import type { LogRecord } from './phrases.ts'
import { createPretty, createSentenceFormat } from './pretty.ts'
import { type RecentLog, recentLog } from './recent-log.ts'
import { type Trace, trace } from './trace.ts'

/** `tell` logs the messages that are read elsewhere (protocol/log-messages.ts), and pino's methods log all others. */
export type Logger = pino.Logger & { tell: Tell }

export const withTell = (logger: pino.Logger): Logger =>
  Object.assign(logger, { tell: (level: Level, text: string, fields: object) => logger[level](fields, text) })

/**
 * Creates a logger.
 * @param role the process's role, which is part of every record
 * @param stream where to write; by default standard output
 * @param clock reads the process's Lamport clock, whose current value is part of every record
 * @param kept where the role keeps its newest records, and the trace of its messages
 */
export function createLogger(
  config: Pick<Config, 'logLevel' | 'logFormat'> & Partial<Pick<Config, 'logTexts'>>,
  role: string,
  stream: LogStream = createLogStream(config),
  clock?: () => number,
  kept: { recentLog: RecentLog; trace: Trace } = { recentLog, trace },
): Logger {
  // The wrapper hides the stream from pino, which passes more than the line to some streams.
  const lines = {
    write(line: string) {
      stream.write(line)
      kept.recentLog.add(line)
    },
  }
  const formatters = config.logTexts === false ? { log: withoutText } : {}
  const options = { level: config.logLevel, base: { pid: process.pid, role }, formatters }
  const logger = withTell(pino(clock === undefined ? options : { ...options, ...withClock(clock) }, lines))
  return Object.assign(logger, { messageTrace: kept.trace })
}

/** A message's text is logged as `text`, or as `message` beside its channel. Elsewhere, `message` is a digest. */
function withoutText({ text: _, ...fields }: Record<string, unknown>): Record<string, unknown> {
  if ('channel' in fields) delete fields.message
  // What is wrong with a message may quote it.
  if (typeof fields.wrong === 'string') fields.wrong = fields.wrong.replace(/["'].*/s, '…')
  return fields
}

/**
 * Adds the clock after the other fields. If a record already has a `clock`, from the moment that it describes, that one
 * stays.
 */
const withClock = (clock: () => number): Pick<pino.LoggerOptions, 'mixin' | 'mixinMergeStrategy'> => ({
  mixin: () => ({ clock: clock() }),
  mixinMergeStrategy: (fields, mixed) => ('clock' in fields ? fields : { ...fields, ...mixed }),
})

/**
 * Takes one record at a time, as a line of JSON. `who` replaces the record's role in pretty output, and may contain
 * colours.
 */
export type LogStream = { write(line: string, who?: string): void }

/**
 * Writes records to standard output, as JSON or as pretty lines. If nobody reads the output, the process goes on.
 * Only at the level debug does it wait for a slow reader, because `compasso lamport` needs every record.
 * @param showsRoutine as for `createSentenceFormat`
 */
export function createLogStream(
  { logFormat, logLevel }: Pick<Config, 'logLevel' | 'logFormat'>,
  showsRoutine = false,
): LogStream {
  const isDebug = logLevel === 'debug'
  const pretty =
    logFormat === 'json' ? null : isDebug ? createPretty() : createSentenceFormat(undefined, undefined, showsRoutine)
  const format = (line: string, who?: string): string =>
    pretty === null ? escapeJson(line) : pretty(JSON.parse(line) as LogRecord, who)
  if (isDebug) {
    const out = pino.destination({ dest: 1, sync: true })
    return { write: (line, who) => out.write(format(line, who)) }
  }
  const write = createLogOutput((records) => {
    const msg = 'the log was not read for a while, so some of it was left out'
    return format(`${JSON.stringify({ level: 40, time: Date.now(), pid: process.pid, records, msg })}\n`)
  })
  return { write: (line, who) => write(format(line, who)) }
}
