/** How a command finds out which program listens at an endpoint. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'node:test'
import { portOwner } from '../../../src/cli/cluster/port-owner.ts'
import { probe, requireThere } from '../../../src/cli/cluster/probe.ts'

test('a probe tells apart a closed port, another program, a silent port and ZeroMQ', async (t) => {
  const listen = async (say: Buffer | null): Promise<string> => {
    const server = createServer((socket) => {
      socket.on('error', () => {})
      if (say !== null) socket.write(say)
    }).listen(0, '127.0.0.1')
    t.after(() => server.close())
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    if (process.platform === 'linux') assert.match(portOwner(port)!, new RegExp(`\\(pid ${process.pid}\\)$`))
    return `tcp://127.0.0.1:${port}`
  }
  const other = await listen(Buffer.from('SSH-2.0\r\n'))
  const there = await listen(Buffer.from([0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f]))
  const silent = await listen(null)
  const nobody = 'tcp://127.0.0.1:9'
  assert.deepEqual(await Promise.all([nobody, other, silent, there].map(probe)), [
    'refused',
    'other',
    'silent',
    'there',
  ])
  await requireThere('broker', [nobody, there])
  await assert.rejects(
    requireThere('broker', [nobody]),
    /^Error: no broker at tcp:\/\/127\.0\.0\.1:9 — is the cluster running\? Start it with npm start$/,
  )
  await assert.rejects(requireThere('proxy', [other]), /is not a proxy — another program uses this port/)
  await assert.rejects(requireThere('proxy', [silent]), /no answer from the proxy at .* within 1\.5 s/)
})
