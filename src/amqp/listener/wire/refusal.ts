/** The errors of AMQP, with RabbitMQ's codes. */

const CODES = {
  CONNECTION_FORCED: 320,
  ACCESS_REFUSED: 403,
  NOT_FOUND: 404,
  RESOURCE_LOCKED: 405,
  PRECONDITION_FAILED: 406,
  FRAME_ERROR: 501,
  SYNTAX_ERROR: 502,
  COMMAND_INVALID: 503,
  CHANNEL_ERROR: 504,
  UNEXPECTED_FRAME: 505,
  RESOURCE_ERROR: 506,
  NOT_ALLOWED: 530,
  NOT_IMPLEMENTED: 540,
  INTERNAL_ERROR: 541,
} as const

/** A reply text is a short string. A character that is cut in two takes up to two more bytes. */
const TEXT_BYTES = 253

export class Refusal extends Error {
  readonly code: number
  readonly why: string

  constructor(name: keyof typeof CODES, why: string) {
    super(Buffer.from(`${name} - ${why}`).toString('utf8', 0, TEXT_BYTES))
    this.code = CODES[name]
    this.why = why
  }

  /** Any other closes the connection. */
  get closesChannel(): boolean {
    return this.code > 400 && this.code < 500
  }
}

export function refuse(name: keyof typeof CODES, why: string): never {
  throw new Refusal(name, why)
}
