/**
 * Lets a write, such as `enqueue` or `queue.finish`, *commit* large payloads and results that were uploaded in pieces
 * before. `withUploads` wraps the write's service, and rewrites its events into a *chain*, a group of events that count
 * together. The first event *claims* the uploads, so that nothing else can use or end them. The messages and results
 * get the field `large`, which refers to the pieces, and a last event ends the uploads.
 *
 * A service's `prepare` turns a request into a first event (`body`) and further ones (`followUps`). In the request, an
 * `Uploaded` stands in for each large value. Events refer to an upload by `began`, the number of its first event.
 */
import type { Data } from '../../../protocol/envelope.ts'
import { type ErrorCode, type Refusal, refuse } from '../../../protocol/errors.ts'
import { type Large, noticeOf, PIECES_LOG } from '../../../protocol/large.ts'
import { IN_REQUESTS, placesOf } from '../../../protocol/payload/fields.ts'
import type { FollowUp, Occasion, Prepared, WriteService } from '../../../protocol/service.ts'
import { checkChain } from '../chain.ts'
import type { QueueState, Upload } from '../types.ts'
import { takingLarge, Uploaded } from './request.ts'
import { ENDED, endUpload } from './services.ts'
import { isComplete } from './state.ts'

type Events = Extract<Prepared, { body: Data }>

/** Lets a write service take large values at all places of its payloads. */
export function withUploads<Service, State>(service: Service & WriteService<State>): Service {
  const describe = (code: ErrorCode, request: Data): string =>
    code === 'expired' ? ENDED : (service.describe?.(code, request) ?? code)
  const prepare = (request: Data, state: State & QueueState, occasion: Occasion): Prepared => {
    if (request.hasUploads !== true) return service.prepare(request, state, occasion)
    const prepared = service.prepare(request, state, occasion)
    if (!('body' in prepared)) return prepared
    // Only a single message has its payload in its first event. Other writes begin with an event that can claim.
    const events =
      prepared.body.payload === undefined ? prepared : behindClaim(service, { ...prepared.body, with: occasion.id })
    const committed = commit({ ...events, service: { ...(events.service ?? service), describe } }, state)
    const hasOnlyDuplicates = service.name === 'enqueue' && prepared.body.count === 0
    if (!hasOnlyDuplicates || !('refusal' in committed) || committed.refusal.code !== 'expired') return committed
    // A list in which every job is a duplicate stores nothing, so its sender need not have uploaded anything (invariant
    // H9 in README.md).
    return {
      data: service.chain!.success(
        prepared.followUps!.map(() => null),
        request,
        state,
      ),
    }
  }
  return { ...service, schema: takingLarge(service.schema, placesOf(IN_REQUESTS, service.name)), prepare, describe }
}

/** A plain message cannot be refused once it is ordered. So it is put behind a `claim` event, which can be refused. */
function behindClaim(service: WriteService<unknown>, body: Data): Events {
  const ordered: WriteService<unknown> = { ...service, ack: 'ordered' }
  const { publication: _, ...unpublished } = ordered
  return {
    body: { op: 'claim' },
    service: { ...unpublished, log: PIECES_LOG },
    followUps: [{ log: service.log, body, service: ordered }],
  }
}

const OWNER_FIELDS = ['channel', 'user', 'key', 'queue', 'job'] as const

/**
 * Checks that the upload is complete, was begun for this message or result, and is not used by another one (H1).
 * @param owner the `OWNER_FIELDS` of the message, or of the job whose result or step it is
 */
function checkOwnUpload(upload: Upload | undefined, owner: Data): Refusal | null {
  if (upload === undefined || upload.isClaimed) return refuse('expired', ENDED)
  const differingField = OWNER_FIELDS.find((field) => upload[field] !== owner[field])
  if (differingField !== undefined)
    return refuse('bad_request', `large: upload:begin has named another ${differingField}`)
  if (isComplete(upload)) return null
  return refuse('bad_request', `large: a piece is missing; the upload has ${upload.stored} of ${upload.bytes} bytes`)
}

function commit(events: Events, { queues }: QueueState): Prepared {
  const uploads: number[] = []
  const refusals: Refusal[] = []
  const nameUpload = ({ upload, preview }: Uploaded, owner: Data): Large | undefined => {
    const open = queues.uploads.open.get(upload)
    const refusal = checkOwnUpload(open, owner)
    if (refusal !== null) return void refusals.push(refusal)
    const { began, as, bytes, pieces } = open!
    uploads.push(began)
    return { upload, began, as, bytes, pieces, preview }
  }
  const followUps = (events.followUps ?? []).map((line): FollowUp => {
    const { payload, meta, ...head } = line.body
    if (!(payload instanceof Uploaded)) return line
    // The upload for a step belongs to the running parent, which the step's message names.
    const large = nameUpload(payload, { ...head, queue: head.parent_queue, job: head.parent })
    // Readers that know no `large` see an ordinary message, which needs a user.
    return { ...line, body: { ...head, user: head.user ?? '', large, meta, message: large && noticeOf(large) } }
  })
  const { queue } = events.body
  const channel = queues.byName.get(queue as string)?.channel.name
  const done = (events.body.done as Data[] | undefined)?.map(({ result, ...job }) =>
    result instanceof Uploaded
      ? { ...job, large: nameUpload(result, { channel, queue, job: job.n }) }
      : { ...job, result },
  )
  // A workflow's run, and its new payload, have their value in the event itself.
  const { result, jobs } = events.body as { result?: unknown; jobs: number[] }
  const own = result instanceof Uploaded && {
    result: undefined,
    large: nameUpload(result, { channel, queue, job: jobs[0] }),
  }
  const body = { ...events.body, done, ...own, uploads }
  followUps.push({ log: PIECES_LOG, body: { op: 'commit', uploads }, service: endUpload })
  const refusal = refusals[0] ?? checkChain('the lines of this request', body, followUps)
  return refusal === null ? { ...events, body, followUps } : { refusal }
}
