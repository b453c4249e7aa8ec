/** Turns a public line into an item as clients see it. */
import type { Data } from '../../protocol/envelope.ts'
import { sentId } from '../../protocol/id-scope.ts'
import type { LogDeclaration } from '../../protocol/logs.ts'
import { Payload, PayloadBytes } from '../../protocol/payload/payload.ts'
import { restorePayloads } from '../../protocol/payload/text.ts'

/** The payloads that the log declares are exact, as `Payload`. */
export function readItem(line: string, log: LogDeclaration): Data {
  // Only a key can look like this, because quotes in texts are escaped. A `meta` escapes such a key of its own.
  const key = log.messages && log.payloads ? line.indexOf(`,"${log.payloads.name}":`) : -1
  if (key !== -1)
    return itemOf(line.slice(0, key), new Payload(line.slice(line.indexOf(':', key) + 1, line.lastIndexOf('}'))), log)
  const { n, clock, origin, seq, id, time, ...body } = JSON.parse(line) as Data
  keepPayloads(body, line, log)
  return { n, clock, origin, seq, id: sentId(String(id)), timestamp: time, ...body }
}

/** The same for the bytes of a line, with its newline. A message's payload stays a part of them. */
export function readItemBytes(line: Buffer, log: LogDeclaration): Data {
  const name = log.messages && log.payloads ? `,"${log.payloads.name}":` : null
  const key = name === null ? -1 : line.indexOf(name, 0, 'latin1')
  if (key === -1) return readItem(line.toString(), log)
  const payload = line.subarray(key + name!.length, -'}\n'.length)
  return itemOf(line.toString('utf8', 0, key), new PayloadBytes(payload), log)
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

/** The payload is last in its line, and is not parsed. @param before the line up to the payload's field */
function itemOf(before: string, payload: Payload, { payloads, besidePayload }: LogDeclaration): Data {
  const head = JSON.parse(`${before}}`) as Data
  const { n, clock, origin, seq, id, time } = head
  const item: Data = { n, clock, origin, seq, id, timestamp: time, ...besidePayload }
  for (const name in head) if (name !== 'time') item[name] = head[name]
  item.id = sentId(String(id))
  item[payloads!.name] = payload
  return item
}
