/**
 * The frame of `basic.deliver`, which is written straight into an outlet's buffer. amqplib would make a buffer for each
 * message, and measure each name twice.
 */
import { FRAME, FRAME_END, FRAMING_BYTES } from './frames.ts'

export type DeliverFields = {
  consumerTag: string
  deliveryTag: number
  redelivered: boolean
  exchange: string
  routingKey: string
}

const BASIC_DELIVER = (60 << 16) | 60
/** The method's id, the lengths of three names, the delivery tag and a flag. */
const FIXED_BYTES = 4 + 3 + 8 + 1
const NAME_BYTES = 255

export class DeliverFrame {
  readonly length: number
  readonly #channel: number
  readonly #fields: DeliverFields

  constructor(channel: number, fields: DeliverFields) {
    const tagBytes = Buffer.byteLength(fields.consumerTag)
    const exchangeBytes = Buffer.byteLength(fields.exchange)
    const keyBytes = Buffer.byteLength(fields.routingKey)
    if (Math.max(tagBytes, exchangeBytes, keyBytes) > NAME_BYTES) throw new Error('a name in a delivery is too long')
    this.length = FRAMING_BYTES + FIXED_BYTES + tagBytes + exchangeBytes + keyBytes
    this.#channel = channel
    this.#fields = fields
  }

  /** @param view that of `to`  @returns where the frame ends */
  put(to: Buffer, view: DataView, start: number): number {
    const { consumerTag, deliveryTag, redelivered, exchange, routingKey } = this.#fields
    to[start] = FRAME.method
    view.setUint16(start + 1, this.#channel)
    view.setUint32(start + 3, this.length - FRAMING_BYTES)
    view.setUint32(start + 7, BASIC_DELIVER)
    const tagAt = putName(to, start + 11, consumerTag)
    view.setUint32(tagAt, deliveryTag > 0xffffffff ? Math.floor(deliveryTag / 2 ** 32) : 0)
    view.setUint32(tagAt + 4, deliveryTag)
    to[tagAt + 8] = Number(redelivered)
    const end = putName(to, putName(to, tagAt + 9, exchange), routingKey)
    to[end] = FRAME_END
    return end + 1
  }
}

/** Writes a text after its length. For a short one in ASCII, a loop is faster than a call of Node. */
function putName(to: Buffer, at: number, name: string): number {
  let length = 0
  for (; length < name.length && name.charCodeAt(length) < 0x80; length++) to[at + 1 + length] = name.charCodeAt(length)
  if (length < name.length) length = to.write(name, at + 1)
  to[at] = length
  return at + 1 + length
}
