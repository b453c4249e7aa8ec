/**
 * Applies (*folds*) ordered events into the services' state, such as users and queues. Both engines and every restart
 * come here. An event's log decides which service applies it.
 *
 * The log of publications is large, so it is only *watched*: while the state asks for it, as when a queue exists, the
 * beginning of each line is read, and otherwise nothing. A follow-up whose cause has had no effect is an *orphan*.
 */

import type { ErrorCode } from '../../protocol/errors.ts'
import type { Application } from '../../protocol/service.ts'
import { type BufferedEvent, lineOf } from '../records/event.ts'
import { readHead } from '../records/head.ts'
import { codeOfRefusal, type ParsedLine, parseLine, REFUSALS, type Span, textBeforePayload } from '../records/lines.ts'
import { isOrphan, ORPHAN } from './chains.ts'
import type { Window } from './window.ts'

type Stateful = { app: Application; state: unknown }

/**
 * Applies the event that gets the next position. If no service needs its line, the line is not even parsed.
 * @returns why the event has no effect, or null
 */
export function foldEvent(
  engine: Stateful & { window: Window; position: number },
  event: BufferedEvent,
  rank: number,
): ErrorCode | null {
  const { log } = event
  if (log === REFUSALS) return codeOfRefusal(lineOf(event))
  if (isOrphan(engine.window, event)) return ORPHAN
  const service = engine.app.folds.get(log)
  if (service?.apply === undefined) return foldWatched(engine, log, engine.position + 1, rank, event)
  const line =
    (service.skipsPayload && parseLine(textBeforePayload(event.blob, event.start, event.end), log)) || lineOf(event)
  line.n = engine.position + 1
  return service.apply(line, engine.state) ?? null
}

/** Applies a line that has had an effect before. */
export function replayLine({ app, state }: Stateful, line: ParsedLine): void {
  const code = app.folds.get(line.log)?.apply?.(line, state)
  if (code != null) app.onRefusedLine?.({ log: line.log, n: line.n, code })
}

/** Applies a line that has had an effect before, if its log is being watched. */
export function replayWatched(engine: Stateful, log: string, n: number, rank: number, line: Span): void {
  const code = foldWatched(engine, log, n, rank, line)
  if (code !== null) engine.app.onRefusedLine?.({ log, n, code })
}

/** Applies a line if its log is being watched. */
export function foldWatched(engine: Stateful, log: string, n: number, rank: number, line: Span): ErrorCode | null {
  return isWatched(engine, log)
    ? engine.app.watch!.apply(readHead(n, rank, line.blob, line.start, line.end), engine.state)
    : null
}

export const isWatched = ({ app: { watch }, state }: Stateful, log: string): boolean =>
  watch !== undefined && watch.log === log && watch.isOn(state)
