/** Turns a public line into an item as clients see it. */
import type { Data } from '../../protocol/envelope.ts'
import { PAYLOAD, type PayloadField, RESULTS } from '../../protocol/payload/fields.ts'
import { Payload } from '../../protocol/payload/payload.ts'
import { restorePayloads } from '../../protocol/payload/text.ts'

/** Only a key can look like this, because quotes in texts are escaped. Nothing before a payload is nested. */
const PAYLOAD_KEY = ',"payload":'

/**
 * The `payload` of a publication and the results of jobs are exact, as `Payload`.
 * @param log the file that the line is from, without `.jsonl`
 */
export function readItem(line: string, log: string): Data {
  const key = log === 'publications' ? line.indexOf(PAYLOAD_KEY) : -1
  if (key !== -1) return readPublication(line, key)
  const { n, clock, origin, seq, id, time, ...body } = JSON.parse(line) as Data
  if (log === 'queues') keepPayloads(body, line, log)
  return { n, clock, origin, seq, id, timestamp: time, ...body }
}

/**
 * How much of a page an item takes. In MessagePack, a list of floats such as 0.5 is 2.25 times as long as its JSON, and
 * a page may only double to fit into a frame.
 */
export const weightOf = (item: Data, lineBytes: number): number =>
  item.payload instanceof Payload ? 1.25 * lineBytes : lineBytes

/** Makes the payloads of a parsed line exact, and changes nothing else. */
export function keepPayloads(parsed: Data, line: string, log: string): void {
  const place: PayloadField | null =
    log === 'publications' ? PAYLOAD : log === 'queues' && parsed.op === 'finish' ? RESULTS : null
  if (place !== null) restorePayloads(parsed, line, 0, [place], (text) => new Payload(text))
}

/** The payload is last in its line, and is not parsed. */
function readPublication(line: string, key: number): Data {
  const head = JSON.parse(`${line.slice(0, key)}}`) as Data
  const { n, clock, origin, seq, id, time, user = '', channel } = head
  const item: Data = { n, clock, origin, seq, id, timestamp: time, user, channel, message: '' }
  for (const name in head) if (name !== 'time' && item[name] === undefined) item[name] = head[name]
  item.payload = new Payload(line.slice(key + PAYLOAD_KEY.length, line.lastIndexOf('}')))
  return item
}
