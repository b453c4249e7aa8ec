/**
 * Sends a write whose payloads or results are too large for one request. Each such value is first stored as an
 * *upload*, piece by piece. Then the write itself is sent (the *commit*), with a reference to the upload in place of
 * each value. An upload may expire before its commit, and then the whole procedure is repeated.
 */
import { randomUUID } from 'node:crypto'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { IN_REQUESTS, mapHolders, placesOf } from '../../protocol/payload/fields.ts'
import { CallError } from '../error.ts'
import { digestOf, sha256Of } from './digest.ts'
import { type Ask, sendPieces } from './transfer.ts'
import { LargeValue } from './value.ts'

export type LargeWrite = {
  service: string
  /** The request's fields, with a `LargeValue` in place of each large payload or result. */
  data: Data
  id: string
  ask: Ask
  /** Sends the write itself. */
  commit(data: Data, id: string): Promise<Data>
}

/** Only erasures and long pauses end an upload early, so a second attempt nearly always succeeds. */
const MAX_ATTEMPTS = 10

const isExpired = (error: unknown): boolean => error instanceof CallError && error.code === 'expired'

/**
 * A commit that is refused with `expired` has no effect (invariant H7 in services/queues/uploads/README.md), so it is
 * tried again with new uploads and a new id. That id is derived from the previous one, so a caller who repeats the call
 * with the same id causes no duplicate.
 */
export async function callWithUploads(write: LargeWrite): Promise<Data> {
  const mustUpload = await needsUploads(write)
  let id = write.id
  for (let attempt = 1; ; attempt++, id = sha256Of(id).slice(0, 32)) {
    try {
      // The check is only advice. If a commit without uploads is refused as `expired`, the next attempt uploads.
      return await tryOnce(write, id, mustUpload || attempt > 1)
    } catch (error) {
      if (!isExpired(error) || attempt === MAX_ATTEMPTS) throw error
    }
  }
}

/**
 * Asks the servers whether uploading is worthwhile. It is not if the queue is full, or all jobs exist already
 * (invariant H9). The results and follow-up messages of a `queue.finish` are always uploaded, because no queue limit
 * applies to them. Neither does one apply to the values of a running workflow.
 */
async function needsUploads({ service, data, ask }: LargeWrite): Promise<boolean> {
  if (service === 'queue.finish' || service.startsWith('workflow:')) return true
  const jobs = (Array.isArray(data.jobs) ? data.jobs : [data])
    .filter(isMap)
    .map(({ key, dedupe, delay_ms, due, priority }) => ({ key, dedupe, delay_ms, due, priority }))
  const { channel, to, queue, n: job, lease } = data
  const target = service === 'step:add' ? { channel: to, queue, job, lease } : { channel }
  try {
    return (await ask('upload:check', service === 'publish' ? target : { ...target, jobs })).needed !== false
  } catch (error) {
    // If the write is invalid, its own answer will say so.
    if (error instanceof CallError && !error.retriable) return true
    throw error
  }
}

/** The fields of `upload:begin` that say which channel, job or user a value belongs to. */
function ownerOf({ service, data }: LargeWrite, container: Data, field: string): Data {
  const { queue, lease, user, token } = data
  if (field === 'result' || service === 'workflow:again') return { queue, lease, job: container.n }
  if (service === 'step:add') return { channel: data.to, key: container.key, queue, lease, job: data.n }
  if (service === 'queue.finish') return { channel: container.channel, key: container.key, follow_up: true }
  return { channel: data.channel, key: container.key, user, token }
}

async function tryOnce(write: LargeWrite, id: string, mustUpload: boolean): Promise<Data> {
  const { service, ask } = write
  const uploads: { upload: string; value: LargeValue; owner: Data }[] = []
  // `mapHolders` visits each payload field of the request. A large value there is replaced by a reference.
  const data = mapHolders(write.data, placesOf(IN_REQUESTS, service), (container, field) => {
    const { [field]: value, ...others } = container
    if (!(value instanceof LargeValue)) return container
    const upload = randomUUID()
    uploads.push({ upload, value, owner: ownerOf(write, container, field) })
    // The servers recognise a retry by this hash, and a step that its workflow adds again in each attempt.
    const digest = service === 'step:add' ? digestOf(value) : sha256Of(value.bytes)
    return { ...others, large: { upload, preview: value.preview, digest } }
  })
  // The servers will refuse the write or find its jobs stored, and need no pieces for either answer.
  if (!mustUpload) return write.commit(data, id)
  const abandon = (): Promise<unknown> => Promise.allSettled(uploads.map(({ upload }) => ask('upload:end', { upload })))
  let refusal: CallError | undefined
  try {
    for (const { upload, value, owner } of uploads) await sendPieces(ask, upload, value, owner)
  } catch (error) {
    const abandoned = abandon()
    if (!(error instanceof CallError) || error.retriable) throw error
    // The write is still sent, and only its answer is final, because an earlier call with its id may have succeeded.
    refusal = error
    await abandoned
  }
  try {
    return await write.commit(data, id)
  } catch (error) {
    // After a refused upload, `expired` only says that the upload is missing. The upload's refusal is the real cause.
    throw isExpired(error) ? (refusal ?? error) : error
  } finally {
    // Even a success leaves the uploads open if it repeats an earlier answer, or has found a job with the same
    // `dedupe`.
    if (refusal === undefined) void abandon()
  }
}
