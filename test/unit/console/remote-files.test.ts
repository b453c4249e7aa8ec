import assert from 'node:assert/strict'
import { test } from 'node:test'
import { remoteFiles } from '../../../src/console/course/remote-files.ts'
import type { KeptRoster } from '../../../src/console/watch/roster.ts'
import { listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'

test('the Lab still reads the files of a server that is cut off, after ref has forgotten its address', async (t) => {
  const reply = encode({ service: 'file', data: { length: 7, bytes: new Uint8Array() } })
  const server = await listen('tcp://127.0.0.1:*', {
    kind: 'ROUTER',
    onMessage: (frames, peer) => peer.send([...frames.slice(0, -1), reply]),
  })
  t.after(() => server.close())
  const roster: KeptRoster = {
    last: { view: null, servers: [{ rank: 3, alive: true, peer: server.endpoint }] },
    isRefAway: false,
    refresh: async () => roster.last,
  }
  const files = remoteFiles({ roster, logs: [] }, { faults: () => [], async break() {}, async heal() {} })
  assert.equal((await files.open(3, 'logins.jsonl'))?.length, 7)
  roster.last = { view: null, servers: [{ rank: 3, alive: false, peer: null }] }
  assert.equal((await files.open(3, 'logins.jsonl'))?.length, 7)
})
