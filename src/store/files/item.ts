/**
 * Turns a stored line of a log, which is one event as JSON, into the item that a query returns to clients. The item has
 * `timestamp` in place of `time`, and the request's id as the client has sent it. A payload is a user's value; it is
 * kept as its exact JSON text in a `Payload`, because parsing could change it, for example by rounding a large integer.
 * Each log's declaration says which field contains payloads.
 */
import type { Data } from '../../protocol/envelope.ts'
import { sentId } from '../../protocol/id-scope.ts'
import type { LogDeclaration } from '../../protocol/logs.ts'
import { Payload, PayloadBytes } from '../../protocol/payload/payload.ts'
import { restorePayloads } from '../../protocol/payload/text.ts'

/** Parses a line. The payloads that the log declares become `Payload` objects. */
export function readItem(line: string, log: LogDeclaration): Data {
  // Only a JSON key can match this text, because quotes within strings are escaped. If a job's `meta` has a key of the
  // same name, that key is stored with an escape.
  const payloadKeyOffset = log.messages && log.payloads ? line.indexOf(`,"${log.payloads.name}":`) : -1
  if (payloadKeyOffset !== -1)
    return messageItemOf(
      line.slice(0, payloadKeyOffset),
      new Payload(line.slice(line.indexOf(':', payloadKeyOffset) + 1, line.lastIndexOf('}'))),
      log,
    )
  const { n, clock, origin, seq, _fp, id, time, ...body } = JSON.parse(line) as Data
  keepPayloads(body, line, log)
  return { n, clock, origin, seq, id: sentId(String(id)), timestamp: time, ...body }
}

/** Like `readItem`, for the bytes of a line with its newline. A message's payload shares their memory. */
export function readItemBytes(line: Buffer, log: LogDeclaration): Data {
  const payloadKey = log.messages && log.payloads ? `,"${log.payloads.name}":` : null
  const payloadKeyOffset = payloadKey === null ? -1 : line.indexOf(payloadKey, 0, 'latin1')
  if (payloadKeyOffset === -1) return readItem(line.toString(), log)
  const payload = line.subarray(payloadKeyOffset + payloadKey!.length, -'}\n'.length)
  return messageItemOf(line.toString('utf8', 0, payloadKeyOffset), new PayloadBytes(payload), log)
}

/**
 * How many bytes of a page's limit an item uses. A reply's frame has space for twice that limit. A payload counts for
 * more, because in MessagePack a list of floats such as 0.5 is 2.25 times as long as its JSON.
 */
export const weightOf = (item: Data, { payloads }: LogDeclaration, lineBytes: number): number =>
  payloads && item[payloads.name] instanceof Payload ? 1.25 * lineBytes : lineBytes

/** Replaces the payloads in a parsed line by their exact texts, and changes nothing else. */
export function keepPayloads(parsed: Data, line: string, { payloads, otherPayloads }: LogDeclaration): void {
  const place = payloads && payloads.name in parsed ? payloads : otherPayloads
  if (place && place.name in parsed) restorePayloads(parsed, line, 0, [place], (text) => new Payload(text))
}

/** Makes the item of a message. Its payload is the last field of its line, so only the text before it is parsed. */
function messageItemOf(textBeforePayload: string, payload: Payload, { payloads, besidePayload }: LogDeclaration): Data {
  const head = JSON.parse(`${textBeforePayload}}`) as Data
  const { n, clock, origin, seq, id, time } = head
  // `besidePayload` has defaults for the fields that an item has even if its line lacks them.
  const item: Data = { n, clock, origin, seq, id, timestamp: time, ...besidePayload }
  for (const name in head) if (name !== 'time' && name !== '_fp') item[name] = head[name]
  item.id = sentId(String(id))
  item[payloads!.name] = payload
  return item
}
