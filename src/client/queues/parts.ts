/**
 * Prepares new jobs for sending. `pack` copies a job and encodes its payload, so that the caller may change its objects
 * afterwards. `partsOf` divides a list of such jobs into *parts*, each of which fits into one `enqueue` request, and
 * `addPart` sends one part. The servers store a part completely or not at all.
 */
import { capturePlain } from '../../protocol/capture.ts'
import type { Data } from '../../protocol/envelope.ts'
import { LIMITS } from '../../protocol/limits.ts'
import { Encoded, encodeExactly } from '../../protocol/msgpack/codec.ts'
import { MIN_BATCH_CALLS } from '../calls/batches.ts'
import type { Requests } from '../calls/requests.ts'
import { captureValue } from '../large/value.ts'
import { jobFieldsOf } from './options.ts'
import { addTrace, type Carrier } from './tracing/carrier.ts'
import type { SendOptions } from './types.ts'

/** The servers' limit applies to JSON, which is longer than the MessagePack that is measured here. */
const MAX_PART_BYTES = 0.6 * LIMITS.chainBytes
/** The estimated bytes that the servers add to a job's own fields when they store it. */
const JOB_OVERHEAD_BYTES = 200
const NIL = new Encoded(encodeExactly(null))

/** A job that is ready to be sent: its fields with the encoded payload, and an estimate of its stored size. */
export type Packed = { fields: Data; bytes: number }
/** A job's number. If `existed` is true, nothing was added, and `n` is the older job with the same `dedupe` name. */
export type Added = { n: number; existed: boolean }

/**
 * @param path the prefix of field names in errors, such as `jobs.3.`
 * @param trace the OpenTelemetry context to add to the job's `meta`
 * @throws {TypeError} if the job cannot arrive unchanged
 */
export function pack(payload: unknown, options: SendOptions, path = '', trace: Carrier | null = null): Packed {
  const fields = jobFieldsOf(options)
  const encoded = captureValue(payload, `${path}payload`) ?? NIL
  let bytes = JOB_OVERHEAD_BYTES + encoded.length
  for (const name in fields) {
    if (fields[name] === undefined) continue
    fields[name] = capturePlain(fields[name], path + name)
    bytes += name.length + encodeExactly(fields[name]).length
  }
  // The trace's size is not counted, so that tracing does not change how a list is divided. If a part turns out to be
  // too large, its sender halves it.
  if (trace !== null) addTrace(fields, trace)
  fields.payload = encoded
  return { fields, bytes }
}

/**
 * Divides jobs into parts, in their order.
 * @param isAlone whether a job must have a part to itself
 */
export function partsOf<Job extends Packed>(
  jobs: readonly Job[],
  maxJobs: number = LIMITS.leaseJobs,
  isAlone = (_: Job): boolean => false,
): Job[][] {
  const parts: Job[][] = []
  // The bytes of the newest part. Infinity makes the next job begin a new part.
  let bytes = Number.POSITIVE_INFINITY
  for (const job of jobs) {
    const size = isAlone(job) ? Number.POSITIVE_INFINITY : job.bytes
    if (bytes + size > MAX_PART_BYTES || parts.at(-1)!.length === maxJobs) {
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
  const reply = await call('enqueue', { channel, jobs }, { isCopy: true, alone: jobs.length >= MIN_BATCH_CALLS })
  const existingIndexes = new Set(reply.existed as number[])
  return (reply.ns as number[]).map((n, index) => ({ n, existed: existingIndexes.has(index) }))
}
