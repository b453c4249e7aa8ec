/** Answers the processes and commands that exchange the list of keys with this broker (platform/keys/exchange.ts). */
import { answerExchanges, EXCHANGE_KEYS } from '../platform/keys/exchange.ts'
import type { SharedKeys } from '../platform/net/share-keys.ts'
import type { Aside } from '../platform/net/zmtp/zmtp.ts'
import { isMap, readClock, replyEnvelope } from '../protocol/envelope.ts'
import { encode } from '../protocol/msgpack/codec.ts'
import { tryDecodeRequest } from './bodies.ts'

/**
 * Gateways send their callers' requests with `ownKey` too, but their connections have no identity.
 * @param ownKey the public key of the cluster's own clients
 * @param stamp takes the clock of a request, and gives that of its reply
 */
export function createKeyExchange(
  { list, store }: SharedKeys,
  ownKey: Buffer,
  stamp: (carried: number) => number,
): Aside {
  const answer = answerExchanges(list)
  return {
    takes: ({ identity, publicKey }) => String(identity) === EXCHANGE_KEYS && publicKey?.equals(ownKey) === true,
    onMessage(frames, peer) {
      const request = tryDecodeRequest(frames.at(-1)!)
      if (!isMap(request) || !isMap(request.data)) return peer.fail('it has sent something other than keys')
      const data = answer(request.data)
      store()
      const clock = stamp(readClock(request.data.clock) ?? 0)
      const reply = replyEnvelope(EXCHANGE_KEYS, null, { ...data, timestamp: Date.now(), clock })
      peer.send([Buffer.alloc(0), encode(reply)])
    },
  }
}
