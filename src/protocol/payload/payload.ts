/** A payload is any MessagePack value that a client gives to the cluster. It never becomes a JavaScript value there. */
import type { Refusal } from '../errors.ts'

/** A payload in its exact form. */
export class Payload {
  /** Its JSON, as it is in a public line. `parsePayload` makes a payload from any other JSON. */
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  /** For `JSON.stringify`, which cannot be exact. `stringify` of this folder is. */
  toJSON(): unknown {
    return JSON.parse(this.text)
  }
}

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
