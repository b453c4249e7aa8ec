/** Publishes many messages with as little work in the client as possible, which leaves the cores to the servers. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { decode, encode } from '@msgpack/msgpack'
import { Request } from 'zeromq'
import { LIMITS } from '../src/protocol/limits.ts'
import { textsOf } from './texts.ts'

type Reply = { data: { status: string; description?: string } }

const SOCKETS = 6
const BATCH_BYTES = 256 << 10
const ATTEMPTS = 100
const RETRY_MS = 100
const REPLY_TIMEOUT_MS = 60_000
/** The part of a request's id that differs from batch to batch. */
const MARK_BYTES = 16

/** Resolves when all messages are confirmed. The channel must exist. */
export async function flood(
  broker: string,
  channel: string,
  count: number,
  bytes: number,
  perSecond = Number.POSITIVE_INFINITY,
): Promise<void> {
  const begun = performance.now()
  const size = Math.min(LIMITS.batchEnvelopes, Math.floor(BATCH_BYTES / bytes))
  let left = count
  const lane = async (): Promise<void> => {
    const socket = new Request({ linger: 0, receiveTimeout: REPLY_TIMEOUT_MS })
    socket.connect(broker)
    try {
      const full = batchesOf(channel, size, bytes)
      while (left > 0) {
        const body = left >= size ? full() : batchesOf(channel, left, bytes)()
        const early = begun + (1000 * (count - left)) / perSecond - performance.now()
        left -= size
        if (early > 0) await sleep(early)
        await send(socket, body)
      }
    } finally {
      socket.close()
    }
  }
  await Promise.all(Array.from({ length: SOCKETS }, lane))
}

/** Encodes a batch once. @returns makes copies of it with new ids */
function batchesOf(channel: string, size: number, bytes: number): () => Buffer {
  const newMark = (): string => randomBytes(MARK_BYTES / 2).toString('hex')
  const mark = newMark()
  const textOf = textsOf(bytes)
  const envelopes = Array.from({ length: size }, (_, i) => ({
    service: 'publish',
    id: `${mark}-${String(i).padStart(9, '0')}`,
    data: { user: 'ana', channel, message: textOf(i) },
  }))
  const model = Buffer.from(encode(envelopes))
  const places: number[] = []
  for (let at = model.indexOf(mark); at !== -1; at = model.indexOf(mark, at + 1)) places.push(at)
  return () => {
    const [body, next] = [Buffer.from(model), Buffer.from(newMark())]
    for (const at of places) body.set(next, at)
    return body
  }
}

/** A batch with a refusal is sent again as a whole. Its ids keep the other messages from being stored twice. */
async function send(socket: Request, body: Buffer): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    await socket.send(body)
    const [reply] = await socket.receive()
    const refused = ([decode(reply!)].flat() as Reply[]).find(({ data }) => data.status !== 'OK')
    if (refused === undefined) return
    if (attempt === ATTEMPTS) throw new Error(`a message was refused: ${refused.data.description}`)
    await sleep(RETRY_MS)
  }
}
