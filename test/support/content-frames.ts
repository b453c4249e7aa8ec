/** The frames that follow a method with content, as a client sends them. Each has three pieces. */
import { FRAME, FRAME_END, FRAMING_BYTES, putHead } from '../../src/amqp/listener/wire/frames.ts'
import { viewOf } from '../../src/protocol/bytes.ts'

export function contentFrames(channel: number, properties: Buffer, body: Buffer, frameBytes: number): Buffer[] {
  const piecesOf = (type: number, payload: Buffer): Buffer[] => {
    const head = Buffer.alloc(32)
    const end = putHead(viewOf(head), 0, { type, channel, payload, bodyBytes: body.length })
    return [head.subarray(0, end), payload, Buffer.of(FRAME_END)]
  }
  const [pieces, most] = [piecesOf(FRAME.header, properties), frameBytes - FRAMING_BYTES]
  for (let at = 0; at < body.length; at += most) pieces.push(...piecesOf(FRAME.body, body.subarray(at, at + most)))
  return pieces
}
