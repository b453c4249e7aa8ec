/** The broker's `Served` without sockets: clients that keep what they get, and servers that record every name. */
import { NO_CALLERS } from '../../../src/broker/callers.ts'
import { type Connection, Served, type ServedOptions } from '../../../src/broker/served/served.ts'
import type { Data, Envelope } from '../../../src/protocol/envelope.ts'
import { errorData } from '../../../src/protocol/errors.ts'
import { fromJson, isJson } from '../../../src/protocol/json.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { RECORDED, readPermit } from '../../../src/protocol/served.ts'

export type Peer = Connection & {
  isOpen: boolean
  /** The messages that it has got, without the identity. */
  got: Buffer[][]
  /** @param tag a frame that comes back with the reply @returns false if the message is left to the servers */
  say(body: unknown, tag?: Buffer): boolean
  /** Removes the oldest message, and decodes its body. */
  next<Body = Envelope>(): Body
  close(): void
}

export function createBroker(whyNot: ServedOptions['whyNot'] = () => null) {
  const peers: Peer[] = []
  const toServers: { route: Buffer[]; body: Buffer }[] = []
  let clock = 0
  const broker = {
    now: 0,
    toServers,
    served: new Served({
      boot: Buffer.alloc(8, 7),
      whyNot,
      callers: NO_CALLERS,
      onWorkers() {},
      onBusy() {},
      toServers: (route, body) => toServers.push({ route, body }),
      toClient: ([identity, ...frames]) => peers[Number(identity!.toString())]!.send(frames),
      stamp: (write) => write(++clock),
      timestamp: () => 1234,
    }),
    connect(): Peer {
      const identity = Buffer.from(String(peers.length))
      const peer: Peer = {
        isOpen: true,
        publicKey: null,
        got: [],
        send: (frames) => void (peer.isOpen && peer.got.push(frames as Buffer[])),
        say(value, tag) {
          const sent = Buffer.isBuffer(value) ? value : encode(value)
          const json = isJson(sent) ? sent : null
          const body = json === null ? sent : (fromJson(json) as Buffer)
          const from = { route: tag === undefined ? [identity] : [identity, tag], connection: peer, json }
          return broker.served.wants(body) && broker.served.take(from, body, broker.now)
        },
        next: <Body>() => decode(peer.got.shift()!.at(-1)!) as Body,
        close() {
          peer.isOpen = false
          broker.served.closed(peer, broker.now)
        },
      }
      peers.push(peer)
      return peer
    },
    /** Lets the servers answer. Any other request than `serve` gets its own data back. */
    answerAll(): void {
      for (const { route, body } of toServers.splice(0)) {
        const permit = readPermit(route)
        const verdict = permit === null ? null : 'code' in permit ? errorData(permit) : { [RECORDED]: true }
        const answer = (asked: Envelope): Envelope => ({ ...asked, data: verdict ?? { ...asked.data, by: 'servers' } })
        const asked = decode(body) as Envelope | Envelope[]
        broker.served.heard(route, encode(Array.isArray(asked) ? asked.map(answer) : answer(asked)), broker.now)
      }
    },
    /** A connection that waits for a call. */
    worker(name = 'resize'): Peer {
      const peer = broker.connect()
      peer.say(serve({ name }))
      broker.answerAll()
      return peer
    },
    pass(ms: number): void {
      broker.now += ms
      broker.served.sweep(broker.now)
    },
  }
  return broker
}

export const serve = (data: Data = {}, id?: string): Envelope => ({
  service: 'serve',
  ...(id !== undefined && { id }),
  data: { name: 'resize', wait_ms: 30_000, ...data },
})
