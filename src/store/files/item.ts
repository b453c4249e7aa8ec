/** Turns a public line into an item as clients see it. */
import type { Data } from '../../protocol/envelope.ts'
import type { LogDeclaration } from '../../protocol/logs.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { restorePayloads } from '../../protocol/payload/text.ts'

/** The payloads that the log declares are exact, as `Payload`. */
export function readItem(line: string, log: LogDeclaration): Data {
  // Only a key can look like this, because quotes in texts are escaped. A `meta` escapes such a key of its own.
  const key = log.messages && log.payloads ? line.indexOf(`,"${log.payloads.name}":`) : -1
  if (key !== -1) return readMessage(line, key, log)
  const { n, clock, origin, seq, id, time, ...body } = JSON.parse(line) as Data
  keepPayloads(body, line, log)
  return { n, clock, origin, seq, id, timestamp: time, ...body }
}

/**
 * How much of a page an item takes. In MessagePack, a list of floats such as 0.5 is 2.25 times as long as its JSON, and
 * a page may only double to fit into a frame.
 */
export const weightOf = (item: Data, { payloads }: LogDeclaration, lineBytes: number): number =>
  payloads && item[payloads.name] instanceof Payload ? 1.25 * lineBytes : lineBytes

/** Makes the payloads of a parsed line exact, and changes nothing else. */
export function keepPayloads(parsed: Data, line: string, { payloads }: LogDeclaration): void {
  if (payloads && payloads.name in parsed) restorePayloads(parsed, line, 0, [payloads], (text) => new Payload(text))
}

/** The payload is last in its line, and is not parsed. @param key where its field begins */
function readMessage(line: string, key: number, { payloads, besidePayload }: LogDeclaration): Data {
  const head = JSON.parse(`${line.slice(0, key)}}`) as Data
  const { n, clock, origin, seq, id, time } = head
  const item: Data = { n, clock, origin, seq, id, timestamp: time, ...besidePayload }
  for (const name in head) if (name !== 'time') item[name] = head[name]
  item[payloads!.name] = new Payload(line.slice(line.indexOf(':', key) + 1, line.lastIndexOf('}')))
  return item
}
