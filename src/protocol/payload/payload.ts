/** A payload is any MessagePack value that a client gives to the cluster. It never becomes a JavaScript value there. */
import type { Refusal } from '../errors.ts'

/** TypeScript lets a subclass replace a field by a getter only if an interface declares that field. */
export interface Payload {
  /** Its JSON, as it is in a public line. `parsePayload` makes a payload from any other JSON. */
  readonly text: string
}

/** A payload in its exact form. */
// biome-ignore lint/suspicious/noUnsafeDeclarationMerging: the constructor or a subclass provides the field
export class Payload {
  constructor(text: string) {
    if (!('text' in this)) (this as { text: string }).text = text
  }

  /** For `JSON.stringify`, which cannot be exact. `stringify` of this folder is. */
  toJSON(): unknown {
    return JSON.parse(this.text)
  }
}

const PAYLOAD_MARK = Symbol.for('compasso.Payload')
Object.defineProperty(Payload.prototype, PAYLOAD_MARK, { value: true })

/** Unlike `instanceof`, this accepts a payload from another copy of the library in the process. @internal */
export const isPayloadOfAnyCopy = (value: object): value is Payload => PAYLOAD_MARK in value

/**
 * A payload on its way through a server. Its JSON stays UTF-8, from the request into the line and from there into a
 * reply, and becomes a string only if somebody reads `text`.
 * @internal
 */
export class PayloadBytes extends Payload {
  declare readonly bytes: Buffer

  constructor(bytes: Buffer) {
    super('')
    this.bytes = bytes
  }

  override get text(): string {
    return this.bytes.toString()
  }
}

/** The length of a payload's JSON in UTF-8. @internal */
export const bytesOfPayload = (payload: Payload): number =>
  payload instanceof PayloadBytes ? payload.bytes.length : Buffer.byteLength(payload.text)

/** Stands in a request for a payload that cannot be stored, so that only this request of a batch is refused. */
export class BadPayload {
  /** The description does not name the field. */
  readonly refusal: Refusal

  constructor(refusal: Refusal) {
    this.refusal = refusal
  }
}

/** The only key of the JSON objects that stand for bytes, and for values that JSON does not have. */
export const BIN = '$bin'
export const MSGPACK = '$msgpack'
