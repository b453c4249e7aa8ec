/** A broker with a server behind it, as far as a client sees. */

import type { TestContext } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { bindSocket, readLoop, SocketWriter } from '../../../src/platform/net/libzmq/sockets.ts'
import type { Data, Envelope } from '../../../src/protocol/envelope.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { isWithdrawal } from '../../../src/protocol/park.ts'
import { createRouter } from '../../support/router.ts'

export type Answer = (envelope: Envelope) => Data | null
export type Fake = { url: string; bodies: Envelope[][]; close(): void }

/** The reply to a take: lease `n`, with the single job `n`. */
export const leaseOf = (n: number, otherFields: Data = {}): Data => ({
  status: 'OK',
  lease: n,
  lease_ms: 60_000,
  timestamp: 0,
  until: 60_000,
  jobs: [{ n, attempt: 1, payload: n }],
  ...otherFields,
})

export const refusal = (code: string, description: string): Data => ({ status: 'erro', code, description })

/** What a broker and a server look like from outside; an answer of null is silence. */
export async function fakeBroker(answer: Answer, at = 'tcp://127.0.0.1:*'): Promise<Fake> {
  const socket = createRouter()
  const writer = new SocketWriter(socket)
  const bodies: Envelope[][] = []
  const url = await bindSocket(socket, at)
  void readLoop(socket, (frames) => {
    if (isWithdrawal(frames.at(-1)!)) return
    const value = decode(frames.at(-1)!)
    const envelopes = (Array.isArray(value) ? value : [value]) as Envelope[]
    bodies.push(envelopes)
    const datas = envelopes.map(answer)
    if (datas.includes(null)) return
    const replies = envelopes.map(({ service, id }, i) => ({ service, id, data: datas[i] }))
    writer.send([...frames.slice(0, -1), encode(Array.isArray(value) ? replies : replies[0])])
  })
  return { url, bodies, close: () => socket.close() }
}

/** A client of such a broker. Both end with the test. */
export async function connectToFake(t: TestContext, answer: Answer) {
  const fake = await fakeBroker(answer)
  const warnings: string[] = []
  const client = connect({ broker: fake.url, log: { warn: (_, text) => void warnings.push(text) } })
  t.after(async () => {
    await client.close(0)
    fake.close()
  })
  const sent = (service: string) => fake.bodies.flat().filter((request) => request.service === service)
  return { client, sent, warnings, services: () => fake.bodies.flat().map(({ service }) => service) }
}
