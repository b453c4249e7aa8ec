/** What the broker reads for workers by name: calls, batches that it splits, and `serve`. */

import assert from 'node:assert/strict'
import { NO_CALLERS } from '../../src/broker/callers.ts'
import { type Connection, Served } from '../../src/broker/served/served.ts'
import { decode, encode } from '../../src/protocol/msgpack/codec.ts'
import { RECORDED } from '../../src/protocol/served.ts'
import { MESSAGEPACK } from '../formats.ts'
import type { Targets } from '../target.ts'

const call = { service: 'resize', id: 'a', data: { width: 1.5, token: 't', raw: Buffer.of(255) } }
const serve = (data: object): Buffer => encode({ service: 'serve', data: { name: 'resize', wait_ms: 100, ...data } })
/** The token of the first call, with a boot id of zeros. */
const TOKEN = `${'0'.repeat(16)}-1`

export const SERVED: Targets = {
  served: () => ({
    format: MESSAGEPACK,
    samples: [
      encode({ ...call, id: 'b' }),
      encode([call, { ...call, id: 'b' }, { service: 'sum', data: { a: 1 } }]),
      serve({ call: TOKEN, reply: { url: 'x', clock: 1 } }),
      serve({ call: TOKEN, error: { code: 'too_dark', description: 'x' }, last: true }),
    ],
    read(input) {
      // Whatever the broker writes can be read.
      const send = (frames: Uint8Array[]): void => assert.equal(typeof decode(frames.at(-1)!), 'object')
      const connection: Connection = { isOpen: true, publicKey: null, send }
      const from = { route: [Buffer.of(1)], connection, json: null }
      let asked: Buffer[] = []
      const served = new Served({
        boot: Buffer.alloc(8),
        whyNot: () => null,
        callers: NO_CALLERS,
        onWorkers() {},
        onBusy() {},
        toServers: (route) => {
          asked = route
        },
        toClient: send,
        stamp: (write) => write(1),
        timestamp: () => 0,
      })
      served.take(from, serve({}), 0)
      served.heard(asked, encode({ data: { [RECORDED]: true } }), 0)
      served.take(from, encode(call), 0)
      served.take(from, serve({}), 0)
      const isTaken = served.wants(input) && served.take(from, input, 0)
      served.sweep(10_000)
      assert.deepEqual([served.shared.callers, served.shared.polls], [0, 0])
      return isTaken
    },
  }),
}
