/**
 * The services `upload:begin`, `upload:piece` and `upload:end`, and the code that applies their events in
 * `_pieces.jsonl`. An *upload* stores a payload or result that is too large for one message. Its sender announces the
 * size, sends the pieces in any order, and then either commits the upload with an ordinary write (commit.ts) or
 * abandons it. A committing write first *claims* the upload, after which it cannot be abandoned. The state keeps only
 * the positions of the pieces; their bytes stay in the file.
 *
 * `began` is the position of an upload's first event. Each `prepare` checks a request on one server; the `apply`
 * functions run on all servers, and check again, because other events may have come between.
 */
import { z } from 'zod'
import type { Data } from '../../../protocol/envelope.ts'
import { type ErrorCode, quote, type Refusal, refuse } from '../../../protocol/errors.ts'
import { FROZEN } from '../../../protocol/frozen.ts'
import { describeTooLarge, LARGE_FORMS, PIECES_LOG } from '../../../protocol/large.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { asBuffer } from '../../../protocol/msgpack/values.ts'
import { storePiece } from '../../../protocol/piece.ts'
import { isCount } from '../../../protocol/replica.ts'
import type { AppliedEvent } from '../../../protocol/service.ts'
import { NOTHING, orderedService } from '../../define.ts'
import { name, omissible, optionalText, refusing, shown, whole } from '../../schema.ts'
import { awaitsSweep, SWEEPING } from '../erased.ts'
import { findQueue, flag, jobField, lacksQueue, leaseField } from '../fields.ts'
import { describeLostParent, isJobInLease } from '../steps/line.ts'
import { type FieldsStoredIn, uploadEvent } from '../stored-events.ts'
import type { QueueState, Upload, Uploads } from '../types.ts'
import { mayBegin } from './shares.ts'
import { uploadAt, withClaims } from './state.ts'

const NAME_FORMAT = 'must be a random text of 16 to 64 letters, digits, - or _, such as a UUID'

export const uploadField = z
  .string({ error: NAME_FORMAT })
  .regex(/^[\w-]{16,64}$/, NAME_FORMAT)
  .describe("the upload's name, which its sender has drawn at random")

export const ENDED = 'the upload is not open: it was ended, committed, erased or idle for too long; send it again'
const TOO_MANY = refuse('unavailable', `${LIMITS.large.uploads} uploads are open; try again`, 'overloaded')

const beginSchema = z.object({
  upload: uploadField,
  as: z.enum(LARGE_FORMS, { error: `must be one of ${LARGE_FORMS.join(', ')}` }).describe('what the joined pieces are'),
  bytes: whole(1, Number.MAX_SAFE_INTEGER, 'the size of the joined pieces').check(
    refusing((bytes) =>
      Number(bytes) > LIMITS.large.bytes ? refuse('too_large', describeTooLarge('the value', Number(bytes))) : null,
    ),
  ),
  channel: omissible(name('channel', 'for a payload: its channel')),
  user: omissible(name('user', 'for a payload: the user of its message, if that has one')),
  key: optionalText(LIMITS.keyLength, 'for a payload: the key of its message, if that has one'),
  queue: omissible(name('queue', "for a result or a step: the running job's queue")),
  job: omissible(jobField.describe("with queue: that job's number")),
  lease: omissible(leaseField),
  follow_up: flag('for a payload: whether a queue.finish will send it, which a full disk does not stop'),
} satisfies FieldsStoredIn<typeof uploadEvent, 'follow_up'>)

/**
 * Refuses the upload of a running job that has lost its lease, or may have been erased. Nothing more may be stored for
 * such a job (invariant H4 in README.md).
 */
function refuseForJob(state: QueueState, { queue: name, job: n, lease }: Partial<Upload>): Refusal | null {
  if (name === undefined) return null
  const queue = findQueue(state, name)
  if (queue === undefined) return lacksQueue(name).refusal
  if (!isJobInLease(queue, n, lease))
    return refuse('lease_lost', describeLostParent({ queue: name, n: n!, lease: lease! }))
  return awaitsSweep(state, lease!) ? SWEEPING : null
}

/**
 * @contract upload:begin
 * The protocol describes [the whole exchange](protocol.md#large-values). The reply has only its status. A key needs
 * each right only if the request has that field.
 */
export const beginUpload = orderedService({
  name: 'upload:begin',
  summary: 'Begins to store a large payload or result in pieces.',
  schema: beginSchema
    .refine(({ channel, queue }) => (channel ?? queue) != null, 'give channel, queue or both')
    .refine(
      ({ queue, job, lease }) => [job, lease].every((field) => (field == null) === (queue == null)),
      'give queue, job and lease together',
    ),
  actor: ['user'],
  log: PIECES_LOG,
  needs: ({ channel, queue }, { channels }: QueueState) => ({
    send: channel == null ? [] : [channels.spelt(channel)],
    work: queue == null ? [] : [queue],
  }),
  prepare(request, state: QueueState) {
    const given = withoutNils({ ...request, follow_up: null })
    const refusal = refuseForJob(state, given)
    if (refusal !== null) return { refusal }
    const queue = given.queue === undefined ? undefined : findQueue(state, given.queue)
    const channel = given.channel === undefined ? queue!.channel.name : state.channels.find(given.channel)
    if (channel === undefined)
      return { refusal: refuse('unknown_channel', `there is no channel ${quote(given.channel)}`) }
    if (!mayBegin(state.queues.uploads, { channel, queue: queue?.name, key: given.key })) return { refusal: TOO_MANY }
    return { body: { op: 'begin', ...given, channel, queue: queue?.name } }
  },
  describe: (code) => (code === 'already_exists' ? 'an upload with this name is open' : `it was refused with ${code}`),
})

const withoutNils = (fields: Data): Partial<Upload> =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value != null))

const dataField = z
  .unknown()
  .transform((value, { issues }) => {
    const data = typeof value === 'string' ? Buffer.from(value) : value instanceof Uint8Array ? asBuffer(value) : null
    if (data !== null && data.length > 0 && data.length <= LIMITS.large.pieceBytes)
      return { size: data.length, payload: storePiece(data) }
    const message = `must be 1 to ${LIMITS.large.pieceBytes} bytes, got ${data?.length ?? shown(value)}`
    issues.push({ code: 'custom', input: null, message, params: { code: data?.length ? 'too_large' : 'bad_request' } })
    return z.NEVER
  })
  .meta({ description: 'the bytes of the piece, or a text', type: 'string' })

const PIECE_REFUSALS: Partial<Record<ErrorCode, string>> = {
  expired: ENDED,
  already_exists: 'the upload has a piece with this index',
  too_large: 'the pieces have more bytes than upload:begin has announced',
}

function whyNoPiece(upload: Upload | undefined, index: number, size: number): ErrorCode | null {
  if (upload === undefined) return 'expired'
  if (upload.pieces[index]) return 'already_exists'
  return upload.stored + size > upload.bytes ? 'too_large' : null
}

/**
 * @contract upload:piece
 * Pieces may arrive in any order, from whoever knows the upload's name.
 */
export const addPiece = orderedService({
  name: 'upload:piece',
  summary: 'Stores a piece of a large payload or result.',
  schema: z.object({
    upload: uploadField,
    index: whole(0, LIMITS.large.pieces - 1, "the piece's place in the value"),
    data: dataField,
  }),
  log: PIECES_LOG,
  needs: NOTHING,
  prepare({ upload, index, data: { size, payload } }, state: QueueState) {
    const open = state.queues.uploads.open.get(upload)
    const code = whyNoPiece(open, index, size)
    const refusal = code === null ? refuseForJob(state, open!) : refuse(code, PIECE_REFUSALS[code]!)
    if (refusal !== null) return { refusal }
    const { began, channel, queue, job } = open!
    return { body: { op: 'piece', upload, began, channel, queue, job, size, index, payload } }
  },
  describe: (code) => PIECE_REFUSALS[code] ?? `it was refused with ${code}`,
})

/**
 * @contract upload:end
 * The request also succeeds if the upload is not open. It has no effect on a commit that is ordered before it.
 */
export const endUpload = orderedService({
  name: 'upload:end',
  summary: 'Abandons an upload, so that its pieces are removed.',
  schema: z.object({ upload: uploadField }),
  log: PIECES_LOG,
  needs: NOTHING,
  prepare({ upload }, { queues }: QueueState) {
    const open = queues.uploads.open.get(upload)
    if (open === undefined) return { data: { status: 'OK' } }
    // If this server has seen a claim, the event is ordered after all events of the claiming write (invariant C3 of
    // ../../../core/writes/chains.ts). The upload is then still open only if disks have lost the rest of that write, so
    // this event may end it.
    return { body: { op: 'abandon', began: open.began, claimed: open.isClaimed || undefined } }
  },
})

export function applyToUploads({ n, body }: AppliedEvent, { queues: { uploads } }: QueueState): ErrorCode | null {
  if (body.op === 'begin') return applyBegin(uploads, n, body)
  if (body.op === 'piece') return applyPiece(uploads, n, body)
  if (body.op === 'claim') return withClaims(uploads, body.uploads, () => null)
  if (body.op === 'abandon') {
    const upload = uploadAt(uploads, body.began)
    const mayEnd = upload !== undefined && (!upload.isClaimed || body.claimed === true)
    if (mayEnd && uploads.open.delete(upload.upload)) uploads.abandonedAt = n
  } else if (body.op === 'commit' && Array.isArray(body.uploads))
    for (const began of body.uploads) uploads.open.delete(uploadAt(uploads, began)?.upload ?? '')
  else return 'bad_request'
  return null
}

function applyBegin({ open }: Uploads, n: number, body: Data): ErrorCode | null {
  const { data } = uploadEvent.safeParse(body)
  if (data === undefined) return 'bad_request'
  if (open.has(data.upload)) return 'already_exists'
  open.set(data.upload, { ...withoutNils(data), began: n, stored: 0, pieces: [], isClaimed: false } as Upload)
  return null
}

function applyPiece(uploads: Uploads, n: number, { began, index, size }: Data): ErrorCode | null {
  if (!isCount(index) || index >= FROZEN.large.pieces || !isCount(size) || size === 0) return 'bad_request'
  const upload = uploadAt(uploads, began)
  const code = whyNoPiece(upload, index, size)
  if (upload === undefined || code !== null) return code
  while (upload.pieces.length < index) upload.pieces.push(0)
  upload.pieces[index] = n
  upload.stored += size
  return null
}
