/**
 * What libraries and servers share about *large values*: payloads and results that are stored in pieces.
 * docs/reference/protocol.md specifies them, and services/queues/uploads has the invariants.
 */
import { LIMITS } from './limits.ts'

export const PIECES_LOG = '_pieces'

/** What the joined pieces are: a text in UTF-8, bytes, or the JSON of any payload. */
export const LARGE_FORMS = ['text', 'bytes', 'json'] as const

export type LargeForm = (typeof LARGE_FORMS)[number]

/** The field `large`, which a line or a reply has in place of `payload` or `result`. */
export type Large = {
  upload: string
  /** The position of the upload's first line. Unlike `upload`, it is unique. */
  began: number
  as: LargeForm
  bytes: number
  /** The positions of the pieces, in the order of their contents. */
  pieces: number[]
  /** The beginning of the value's JSON, for people. The sender has supplied it. */
  preview: string
}

/** The `message` of a line with a large payload, for readers that do not know `large`. */
export const noticeOf = ({ bytes }: Large): string =>
  `[a payload of ${bytes} bytes; this client must be upgraded to read it]`

export const describeTooLarge = (field: string, bytes: number): string =>
  `${field} must have at most ${LIMITS.large.bytes} bytes (${LIMITS.large.bytes >> 20} MiB), got ${bytes}`
