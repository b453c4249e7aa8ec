/** Reads the body of a request to `/rpc`. One that is longer than a frame stays in its socket until it has room. */
import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { LIMITS } from '../../protocol/limits.ts'
import { firstOf } from '../rpc/json-scan.ts'
import { ABOVE_FRAME, ABOVE_LARGE, LONGEST_BODY_BYTES } from '../rpc/large/body.ts'
import { busy, HttpError } from './http-error.ts'
import { HTTP_LIMITS } from './limits.ts'
import { watchPace } from './pace.ts'
import type { Ticket } from './ticket.ts'

const sendingLarge = new WeakSet<Socket>()

/** Such a connection must keep its pace, in place of the time limit for a whole request. */
export const isSendingLarge = (socket: Socket): boolean => sendingLarge.has(socket)

/** The bytes of a short body count from their arrival, so that announcing one takes no room from others. */
export async function readBody(request: IncomingMessage, ticket: Ticket): Promise<Buffer> {
  const announced = Number(request.headers['content-length'] ?? 0)
  if (announced > LIMITS.frameBytes) return readLarge(request, ticket, [], announced)
  // Most bodies come with their headers. An iterator for them would cost as much as all checks of the request.
  if (announced > 0 && request.readableLength === announced) {
    if (!ticket.take('bodyBytes', announced)) throw busy('bodies')
    const body: Buffer = request.read(announced)
    request.resume()
    return body
  }
  const chunks: Buffer[] = []
  const arriving: AsyncIterableIterator<Buffer> = request[Symbol.asyncIterator]()
  for await (const chunk of arriving) {
    chunks.push(chunk)
    if (ticket.taken.bodyBytes + chunk.length > LIMITS.frameBytes) {
      if (!['{', '['].includes(firstOf(Buffer.concat(chunks)))) throw new HttpError(413, ABOVE_FRAME)
      ticket.giveBack('bodyBytes')
      return await readLarge(request, ticket, chunks, LONGEST_BODY_BYTES, arriving)
    }
    if (!ticket.take('bodyBytes', chunk.length)) throw busy('bodies')
  }
  return Buffer.concat(chunks)
}

async function readLarge(
  request: IncomingMessage,
  ticket: Ticket,
  first: Buffer[],
  mostBytes: number,
  rest: AsyncIterable<Buffer> = request,
): Promise<Buffer> {
  if (!ticket.takeLarge()) throw busy('large values')
  const { socket } = request
  sendingLarge.add(socket.setTimeout(HTTP_LIMITS.large.silenceMs))
  // Without room the body is still read, and dropped: many clients see no answer until they have sent everything.
  const body = await ticket.reserve(mostBytes).then(
    () => Buffer.allocUnsafeSlow(mostBytes),
    () => null,
  )
  const endWatch = watchPace(socket)
  try {
    let length = 0
    for (const chunks of [first.splice(0), rest])
      for await (const chunk of chunks) {
        if (length + chunk.length > mostBytes) throw new HttpError(413, ABOVE_LARGE)
        body?.set(chunk, length)
        length += chunk.length
      }
    if (body === null) throw busy('large values')
    return body.subarray(0, length)
  } finally {
    endWatch()
    sendingLarge.delete(socket)
  }
}
