/** Answers the processes and commands that exchange the list of keys with this broker (platform/keys/exchange.ts). */
import { answerExchanges, EXCHANGE_KEYS } from '../platform/keys/exchange.ts'
import type { SharedKeys } from '../platform/net/share-keys.ts'
import { isMap, readClock, replyEnvelope } from '../protocol/envelope.ts'
import { encode } from '../protocol/msgpack/codec.ts'
import { tryDecodeRequest } from './bodies.ts'

/** @returns the frames of the reply, or null for any other message */
export type KeyExchange = (frames: Buffer[], publicKey: Buffer | null) => Buffer[] | null

/**
 * Gateways send their callers' requests with `ownKey` too. But they use the library, which puts a frame of its own
 * before each body. So only `[identity, '', body]` counts.
 * @param ownKey the public key of the cluster's own clients
 * @param stamp takes the clock of a request, and gives that of its reply
 */
export function createKeyExchange(
  { list, store }: SharedKeys,
  ownKey: Buffer,
  stamp: (carried: number) => number,
): KeyExchange {
  const answer = answerExchanges(list)
  return (frames, publicKey) => {
    if (frames.length !== 3 || frames[1]!.length > 0 || publicKey?.equals(ownKey) !== true) return null
    const request = tryDecodeRequest(frames[2]!)
    if (!isMap(request) || request.service !== EXCHANGE_KEYS || !isMap(request.data)) return null
    // A process that asks for the first time gets everything, and must not get a key whose file has just gone.
    if (request.data.run === null) list.review()
    const data = answer(request.data)
    store()
    const reply = replyEnvelope(EXCHANGE_KEYS, null, {
      ...data,
      timestamp: Date.now(),
      clock: stamp(readClock(request.data.clock) ?? 0),
    })
    return [frames[0]!, frames[1]!, encode(reply)]
  }
}
