/** A payload that has come as JSON, and goes on as MessagePack. Its exact JSON is made only if somebody reads `text`. */
import { Payload } from '../payload/payload.ts'
import { toPayload } from './to-json.ts'

export class PackedPayload extends Payload {
  readonly #packed: Buffer
  #text: string | undefined

  /** @param packed one value that `toPayload` accepts */
  constructor(packed: Buffer) {
    super('')
    this.#packed = packed
  }

  get packed(): Buffer {
    return this.#packed
  }

  override get text(): string {
    this.#text ??= (toPayload(this.#packed, 0, this.#packed.length) as Payload).text
    return this.#text
  }
}
