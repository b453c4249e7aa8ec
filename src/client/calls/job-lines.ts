/**
 * Reads a reply to `queue.take` that has the jobs' lines from the file. The result is exactly the reply that the server
 * would have built from them (store/files/item.ts).
 */
import type { Data } from '../../protocol/envelope.ts'
import { sentId } from '../../protocol/id-scope.ts'
import { decode, encode, MalformedError } from '../../protocol/msgpack/codec.ts'
import { packJson } from '../../protocol/msgpack/from-json.ts'
import { asValue } from '../../protocol/msgpack/payload-values.ts'
import { KEEP, type ReadPayload } from '../../protocol/msgpack/split-payloads.ts'
import { LONG_TEXT_BYTES } from '../../protocol/msgpack/utf8-text.ts'
import { asBuffer } from '../../protocol/msgpack/values.ts'

/** Matches tagged values and long integers, which `JSON.parse` would change. A false match only costs time. */
const INEXACT = /\{"\$|\d{16}/
const PAYLOAD_KEY = ',"payload":'
const EMPTY_TEXT = encode('')

/** Replaces the reply's `lines` and `attempts` by `jobs`. @throws {MalformedError} */
export function expandLines(reply: Data, readPayload: ReadPayload): void {
  const { lines, attempts } = reply
  const keepsText = readPayload(EMPTY_TEXT, 0, EMPTY_TEXT.length) === KEEP
  const join = (head: string, json: string | Buffer): Data => {
    // The next `packJson` overwrites these bytes. Only decoded values may have views of them.
    const packed = readPayload === asValue ? Buffer.from(packJson(json)) : packJson(json)
    const value = readPayload(packed, 0, packed.length)
    return Object.assign(JSON.parse(`${head}}`), { payload: value === KEEP ? decode(Buffer.from(packed)) : value })
  }
  const readLongLine = (line: Buffer): Data => {
    const key = line.indexOf(PAYLOAD_KEY)
    if (key === -1) return JSON.parse(line.toString())
    return join(line.toString('utf8', 0, key), line.subarray(key + PAYLOAD_KEY.length, -1))
  }
  const readLine = (line: string): Data => {
    const key = line.indexOf(PAYLOAD_KEY)
    const start = key + PAYLOAD_KEY.length
    if (key === -1 || (line[start] === '"' && keepsText)) return JSON.parse(line)
    const json = line.slice(start, -1)
    if (readPayload === asValue && !INEXACT.test(json)) return JSON.parse(line)
    return join(line.slice(0, key), json)
  }
  try {
    const bytes = asBuffer(lines as Uint8Array)
    // Only a reader of values needs long payloads as strings.
    const staysBytes = readPayload !== asValue && bytes.length > LONG_TEXT_BYTES * (attempts as number[]).length
    const split = staysBytes ? splitLines(bytes) : bytes.toString().split('\n')
    reply.jobs = (attempts as number[]).map((attempt, index) => {
      const line = split[index]!
      return jobOf(typeof line === 'string' ? readLine(line) : readLongLine(line), attempt)
    })
    delete reply.lines
    delete reply.attempts
  } catch (error) {
    throw new MalformedError(`the lines of a lease cannot be read: ${(error as Error).message}`)
  }
}

function splitLines(bytes: Buffer): Buffer[] {
  const lines: Buffer[] = []
  let start = 0
  for (let end = bytes.indexOf('\n'); end !== -1; end = bytes.indexOf('\n', start)) {
    lines.push(bytes.subarray(start, end))
    start = end + 1
  }
  return [...lines, bytes.subarray(start)]
}

function jobOf(line: Data, attempt: number): Data {
  const { n, clock, origin, seq, time: timestamp, channel } = line
  const id = sentId(line.id as string)
  const job: Data =
    line.payload === undefined
      ? { n, clock, origin, seq, id, timestamp }
      : { n, clock, origin, seq, id, timestamp, user: '', channel, message: '' }
  let isBody = false
  for (const name in line) {
    if (isBody) job[name] = line[name]
    else isBody = name === 'time'
  }
  job.attempt = attempt
  return job
}
