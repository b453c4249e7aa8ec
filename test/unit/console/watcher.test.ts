import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Server } from 'node:net'
import { test } from 'node:test'
import type { Process } from '../../../src/console/watch/processes.ts'
import { watch } from '../../../src/console/watch/watcher.ts'
import { listen as listenZmtp } from '../../../src/platform/net/zmtp/zmtp.ts'
import { encode } from '../../../src/protocol/msgpack/codec.ts'

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('a server that dies while it is asked for its status is shown as down without a timeout', {
  timeout: 30_000,
}, async (t) => {
  // No timer fires, so only the end of the trace can move the watcher on.
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const health = createHttpServer()
  const peer = createServer()
  const url = `http://${await listen(health)}`
  const server: Process = { name: 'server-1', role: 'server', state: 'ready', clock: 0, url }
  const last = { view: null, servers: [{ rank: 1, alive: true, peer: `tcp://${await listen(peer)}` }] }
  const watched = {
    processes: { token: '', unseen: () => [], list: async () => [{ ...server }] },
    roster: { last, isRefAway: false, refresh: async () => last },
    logs: [],
  }
  const watching = new AbortController()
  t.after(() => {
    watching.abort()
    t.mock.timers.tick(60_000)
    health.close()
    peer.close()
  })

  const states: string[] = []
  const done = watch(
    watched,
    {
      status({ servers }) {
        states.push(servers[0]!.state)
        if (states.includes('down')) watching.abort()
      },
      trace() {},
    },
    watching.signal,
  )
  const [[, trace], [asking]] = await Promise.all([once(health, 'request'), once(peer, 'connection')])
  server.state = 'down'
  asking.destroy()
  trace.end()
  await done
  assert.equal(states.at(-1), 'down')
})

test('a server that repairs its files is shown so, although its status has no time', { timeout: 30_000 }, async (t) => {
  const reply = encode({ service: 'status', data: { state: 'repairing', view: null, position: 7, clock: 1 } })
  const peer = await listenZmtp('tcp://127.0.0.1:*', {
    kind: 'ROUTER',
    onMessage: (frames, asker) => asker.send([frames[0]!, Buffer.from(reply)]),
  })
  t.after(() => peer.close())
  const last = { view: null, servers: [{ rank: 1, alive: true, peer: peer.endpoint }] }
  const processes = { token: '', unseen: () => [], list: async () => [] }
  const watching = new AbortController()
  let state: string | undefined
  await watch(
    { processes, roster: { last, isRefAway: false, refresh: async () => last }, logs: [] },
    {
      status({ servers }) {
        state = servers[0]!.state
        if (state !== 'unreachable') watching.abort()
      },
      trace() {},
    },
    AbortSignal.any([watching.signal, t.signal]),
  )
  assert.equal(state, 'repairing')
})
