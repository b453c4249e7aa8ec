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
import { asBuffer } from '../../protocol/msgpack/values.ts'

/** Matches tagged values and long integers, which `JSON.parse` would change. A false match only costs time. */
const INEXACT = /\{"\$|\d{16}/
const PAYLOAD_KEY = ',"payload":'
const EMPTY_TEXT = encode('')

/** Replaces the reply's `lines` and `attempts` by `jobs`. @throws {MalformedError} */
export function expandLines(reply: Data, readPayload: ReadPayload): void {
  const { lines, attempts } = reply
  const keepsText = readPayload(EMPTY_TEXT, 0, EMPTY_TEXT.length) === KEEP
  const readLine = (line: string): Data => {
    const key = line.indexOf(PAYLOAD_KEY)
    const start = key + PAYLOAD_KEY.length
    if (key === -1 || (line[start] === '"' && keepsText)) return JSON.parse(line)
    const json = line.slice(start, -1)
    if (readPayload === asValue && !INEXACT.test(json)) return JSON.parse(line)
    const packed = Buffer.from(packJson(json))
    const value = readPayload(packed, 0, packed.length)
    return Object.assign(JSON.parse(`${line.slice(0, key)}}`), { payload: value === KEEP ? decode(packed) : value })
  }
  try {
    const texts = asBuffer(lines as Uint8Array)
      .toString()
      .split('\n')
    reply.jobs = (attempts as number[]).map((attempt, index) => jobOf(readLine(texts[index]!), attempt))
    delete reply.lines
    delete reply.attempts
  } catch (error) {
    throw new MalformedError(`the lines of a lease cannot be read: ${(error as Error).message}`)
  }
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
