/** Copies new jobs, and divides lists of them into the parts that each fit into one `enqueue`. */
import { capture } from '../../protocol/capture.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { Encoded, encodeExactly } from '../../protocol/msgpack/codec.ts'
import { PIECE_MIN } from '../calls/batches.ts'
import type { Requests } from '../calls/requests.ts'
import { captureValue } from '../large/value.ts'
import { jobFieldsOf } from './options.ts'
import { addTrace, type Carrier } from './tracing/carrier.ts'
import type { SendOptions } from './types.ts'

/** The limit is for JSON, which is longer than MessagePack. */
const PART_BYTES = 0.6 * LIMITS.chainBytes
/** What a job's line has besides its fields. */
const LINE_BYTES = 200
const NIL = new Encoded(encodeExactly(null))

/** The fields of a job's request, with the payload encoded, and about how long its line is. */
export type Packed = { fields: Data; bytes: number }
export type Added = { n: number; existed: boolean }

/** @param path what an error puts before the field's name  @throws {TypeError} if the job cannot arrive unchanged */
export function pack(payload: unknown, options: SendOptions, path = '', trace: Carrier | null = null): Packed {
  const fields = jobFieldsOf(options)
  const encoded = captureValue(payload, `${path}payload`) ?? NIL
  let bytes = LINE_BYTES + encoded.length
  for (const name in fields) {
    if (fields[name] === undefined) continue
    fields[name] = capture(fields[name], path + name)
    bytes += name.length + encodeExactly(fields[name]).length
  }
  // It is not counted, so that a list keeps its parts, which are all or nothing. A part that is too long is halved.
  if (trace !== null) addTrace(fields, trace)
  fields.payload = encoded
  return { fields, bytes }
}

/** @param isAlone whether a job must have a part to itself */
export function partsOf<Job extends Packed>(
  jobs: readonly Job[],
  most: number = LIMITS.leaseJobs,
  isAlone = (_: Job): boolean => false,
): Job[][] {
  const parts: Job[][] = []
  let bytes = Number.POSITIVE_INFINITY
  for (const job of jobs) {
    const size = isAlone(job) ? Number.POSITIVE_INFINITY : job.bytes
    if (bytes + size > PART_BYTES || parts.at(-1)!.length === most) {
      parts.push([])
      bytes = 0
    }
    parts.at(-1)!.push(job)
    bytes += size
  }
  return parts
}

/** Adds all jobs of a part, or none. */
export async function addPart(call: Requests['call'], channel: string, part: readonly Packed[]): Promise<Added[]> {
  const jobs = part.map(({ fields }) => fields)
  const reply = await call('enqueue', { channel, jobs }, { isCopy: true, alone: jobs.length >= PIECE_MIN })
  const older = new Set(reply.existed as number[])
  return (reply.ns as number[]).map((n, index) => ({ n, existed: older.has(index) }))
}
