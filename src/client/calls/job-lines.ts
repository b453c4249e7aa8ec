/**
 * Decodes the compact form of a reply to `queue.take`, the request with which a worker asks for jobs. To save work, a
 * server may send the jobs as the raw JSON lines of its file, with a list of their attempt numbers. This file turns
 * those into exactly the `jobs` that the server would otherwise have built (store/files/item.ts). A payload is always
 * the last field of its line, so it can be split off and decoded in the form that the client wants.
 */
import type { Data } from '../../protocol/envelope.ts'
import { sentId } from '../../protocol/id-scope.ts'
import { decode, encode, MalformedError } from '../../protocol/msgpack/codec.ts'
import { packJson } from '../../protocol/msgpack/from-json.ts'
import { asValue } from '../../protocol/msgpack/payload-values.ts'
import { KEEP, type ReadPayload } from '../../protocol/msgpack/split-payloads.ts'
import { LONG_TEXT_BYTES } from '../../protocol/msgpack/utf8-text.ts'
import { asBuffer } from '../../protocol/msgpack/values.ts'

/**
 * Matches what `JSON.parse` would get wrong: tagged values such as bytes, and long integers. A false match costs only
 * time.
 */
const INEXACT = /\{"\$|\d{16}/
const PAYLOAD_KEY = ',"payload":'
const EMPTY_TEXT = encode('')

/**
 * Replaces the reply's `lines` and `attempts` by `jobs`.
 * @param readPayload converts a payload from MessagePack, or returns `KEEP` for the ordinary decoding
 * @throws {MalformedError}
 */
export function expandLines(reply: Data, readPayload: ReadPayload): void {
  const { lines, attempts } = reply
  // This tests whether the client wants a text payload as a plain string.
  const keepsText = readPayload(EMPTY_TEXT, 0, EMPTY_TEXT.length) === KEEP
  // Decodes a line from its `head` (all before the payload, without the closing brace) and the payload's JSON.
  const decodeParts = (head: string, json: string | Buffer): Data => {
    // The next `packJson` overwrites its result. Values from `asValue` may be views of those bytes, so they need a
    // copy.
    const packed = readPayload === asValue ? Buffer.from(packJson(json)) : packJson(json)
    const value = readPayload(packed, 0, packed.length)
    return Object.assign(JSON.parse(`${head}}`), { payload: value === KEEP ? decode(Buffer.from(packed)) : value })
  }
  const readLongLine = (line: Buffer): Data => {
    const payloadAt = line.indexOf(PAYLOAD_KEY)
    if (payloadAt === -1) return JSON.parse(line.toString())
    return decodeParts(line.toString('utf8', 0, payloadAt), line.subarray(payloadAt + PAYLOAD_KEY.length, -1))
  }
  const readLine = (line: string): Data => {
    const payloadAt = line.indexOf(PAYLOAD_KEY)
    const start = payloadAt + PAYLOAD_KEY.length
    // `JSON.parse` is the fast path. It suffices without a payload, for a plain string, or if the client wants
    // JavaScript values (`asValue`) and those are exact. Any other payload is converted through MessagePack.
    if (payloadAt === -1 || (line[start] === '"' && keepsText)) return JSON.parse(line)
    const json = line.slice(start, -1)
    if (readPayload === asValue && !INEXACT.test(json)) return JSON.parse(line)
    return decodeParts(line.slice(0, payloadAt), json)
  }
  try {
    const bytes = asBuffer(lines as Uint8Array)
    // Long payloads are not converted to strings, unless they must become JavaScript values.
    const staysBytes = readPayload !== asValue && bytes.length > LONG_TEXT_BYTES * (attempts as number[]).length
    const split = staysBytes ? splitLines(bytes) : bytes.toString().split('\n')
    reply.jobs = (attempts as number[]).map((attempt, index) => {
      const line = split[index]!
      return jobOfLine(typeof line === 'string' ? readLine(line) : readLongLine(line), attempt)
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

/**
 * Builds a job from a stored line. The fields up to `time` describe the stored event, such as its number `n`. The
 * fields after `time` are the message, and are copied as they are.
 */
function jobOfLine(line: Data, attempt: number): Data {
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
