/**
 * Puts a published message together from its frames. The properties, and a body of one frame, stay views of the chunk
 * in which they have arrived. Whoever may keep a message for long copies it (`unpooled`).
 */
import { MORE_MEMORY } from '../../../platform/base/budgets.ts'
import { fitBodyBytes, LISTENER_LIMITS } from '../limits.ts'
import { FRAME, type Frame, readContentHeader } from '../wire/frames.ts'
import type { Methods } from '../wire/methods.ts'
import { refuse } from '../wire/refusal.ts'

const NO_BODY = Buffer.alloc(0)

export class Content {
  readonly fields: Methods['BasicPublish']
  properties: Buffer | null = null
  body: Buffer = NO_BODY
  #size = 0
  #filled = 0

  constructor(fields: Methods['BasicPublish']) {
    this.fields = fields
  }

  get bytes(): number {
    return (this.properties?.length ?? 0) + this.#size
  }

  /** Copies the properties, which would keep their whole chunk in memory while the body is awaited. */
  leaveChunk(): void {
    const { properties } = this
    if (properties === null || properties.length === properties.buffer.byteLength) return
    this.properties = Buffer.allocUnsafeSlow(properties.length)
    this.properties.set(properties)
  }

  /** @returns whether the message is complete  @throws {Refusal} */
  add({ type, payload }: Frame, maxBytes: number): boolean {
    const expected = this.properties === null ? 'header' : 'body'
    if (type !== FRAME[expected]) refuse('UNEXPECTED_FRAME', `expected the content ${expected} of basic.publish`)
    if (this.properties === null) {
      const { size, properties } = readContentHeader(payload)
      if (size > maxBytes) {
        const lacksMemory = size > fitBodyBytes() && size <= LISTENER_LIMITS.bodyBytes
        const remedy = lacksMemory ? `; ${MORE_MEMORY}` : ''
        refuse('PRECONDITION_FAILED', `message size ${size} is larger than max size ${maxBytes}${remedy}`)
      }
      this.properties = properties
      this.#size = size
      return size === 0
    }
    if (this.#filled + payload.length > this.#size) refuse('FRAME_ERROR', 'a body is longer than its header says')
    if (payload.length === this.#size) this.body = payload
    else {
      if (this.body === NO_BODY) this.body = Buffer.allocUnsafe(this.#size)
      this.body.set(payload, this.#filled)
    }
    this.#filled += payload.length
    return this.#filled === this.#size
  }
}
