/** What the code that answers a queue gets and returns. It knows nothing of connections and acknowledgements. */
import { createHmac, randomUUID } from 'node:crypto'

export type Request = {
  body: Buffer
  contentType: string | undefined
  wantsReply: boolean
  /** The idempotency key. It leaves room for a suffix of four characters. */
  key: string
  /** Aborted when RabbitMQ has taken the request back, to deliver it again. */
  signal: AbortSignal
  /** Resolves when the reply has left this process. Without it, the caller accounts for the reply's memory. */
  sent?: Promise<void>
}

export type Reply = { text: string; contentType?: string }

/** Resolves when the request is done or refused for good, so that it may be acknowledged. */
export type Handler = (request: Request) => Promise<Reply | null>

export const JSON_TYPE = 'application/json'

/** How many characters of a text from a request go into a log line. */
export const MAX_LOGGED = 200

/** The length of a UUID. */
const READABLE_LENGTH = 36
const DIGEST_LENGTH = 20

/**
 * Makes the idempotency key of a message. It begins with the sender's id, so that people find it in the public files. It
 * also depends on the content, because many clients count their ids from 1 or always send the same one. It does not depend
 * on `reply_to`, which changes when a client connects again.
 * @param secret keeps the readers of ids from testing guesses at a private body
 * @param id if it is missing, a repetition cannot be told from a new request
 */
export function keyOf(secret: Buffer, id: string | undefined, queue: string, body: Buffer): string {
  if (!id) return randomUUID()
  const digest = createHmac('sha256', secret)
    .update(JSON.stringify([id, queue]))
    .update(body)
    .digest('base64url')
  return `${id.slice(0, READABLE_LENGTH).replace(/[^\w-]/g, '_')}~${digest.slice(0, DIGEST_LENGTH)}`
}
