/** The core writes new lines as bytes. This compares them with the text that `makeLine` gives for the same event. */
import { makeLine } from '../../src/core/records/lines.ts'
import type { Replica } from '../../src/core/replica.ts'
import { asBuffer } from '../../src/protocol/msgpack/values.ts'
import type { EventsMessage } from '../../src/protocol/replica.ts'

/** @returns the line of the server's newest event, if the message should have it and does not */
export function lackedLine(
  { requests: { last } }: Replica,
  { origin, from, logs, lines }: EventsMessage,
): string | null {
  const next = logs.reduce((seq, [, count]) => seq + count, from)
  if (last?.body.payload === undefined || last.origin !== origin || last.seq < from || last.seq >= next) return null
  const line = makeLine(last, last.body)
  return asBuffer(lines).includes(line) ? null : line
}
