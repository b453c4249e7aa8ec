/** What a defined user's name and password open. It needs the namespace of anonymous.ts. */
import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { Request } from 'zeromq'
import { type Client, connect, type Data } from '../../../src/client/client.ts'
import { startProcess } from '../child.ts'
import { FAR } from './anonymous.ts'
import { PYTHON, PYTHON_ENV } from './python-package.ts'

const BROKER = `tcp://${FAR}:5555`

export const connectAs = (user: string, password = 'secret'): Client => connect({ broker: BROKER, user, password })

export const basic = (login: string): string => `Basic ${btoa(login)}`

/** @returns the status of the answer, and the result or the refusal of the call */
export async function rpcAs(login: string, method: string, params: Data): Promise<Data> {
  const headers = { authorization: basic(login), 'content-type': 'application/json' }
  const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params })
  const response = await fetch(`http://${FAR}:8080/rpc`, { method: 'POST', headers, body })
  const { result, error } = (await response.json()) as { result?: Data; error?: { data?: Data } }
  return { ...(result ?? error?.data), http: response.status }
}

const PYTHON_CLIENT = `
import compasso
try:
    compasso.Client("${BROKER}", user="app", password="wrong").call("queues", {})
except compasso.CallError as error:
    print(error.code)
client = compasso.Client("${BROKER}", user="app", password="secret")
with client.subscribe("news", live=True) as messages:
    client.call("publish", {"channel": "news", "payload": "from Python"})
    print(next(messages)["payload"])
import ctypes
client.queue("obituaries").set()
slow = client.queue("slow")
slow.set(lease_ms=2000, attempts=1, dead_to="obituaries")
slow.work(lambda _: ctypes.PyDLL(None).sleep(4))
slow.add(None).result()
print(client.call("history", {"channel": "obituaries"})["items"])
client.close()
`

/** `app` has all rights. */
export async function checkFullLogin(hasPython: boolean): Promise<void> {
  const [app, wrong] = [connectAs('app'), connectAs('app', 'wrong')]
  await assert.rejects(wrong.call('queues', {}), { code: 'key_refused', message: /wrong name or password/ })
  await app.call('channel', { channel: 'news' })
  for (const live of [false, true]) {
    const subscription = app.subscribe('news', { live })
    await subscription.ready
    await app.call('publish', { channel: 'news', payload: live })
    assert.equal((await subscription[Symbol.asyncIterator]().next()).value!.payload, live)
    subscription.close()
  }
  await app.serve('twice', {}, ({ n }) => ({ n: 2 * Number(n) })).ready
  assert.equal((await app.call<string>('twice', { n: 2 })).n, 4)
  assert.equal((await rpcAs('app:secret', 'sum', { a: 1, b: 2 })).result, 3)
  assert.equal((await rpcAs('app:wrong', 'sum', { a: 1, b: 2 })).http, 401)

  const socket = new Request({ linger: 0, plainUsername: 'app', plainPassword: 'secret' })
  socket.connect(BROKER)
  await socket.send(JSON.stringify({ service: 'channels', data: {} }))
  assert.match(String(await socket.receive()), /"news"/)
  socket.close()
  if (hasPython) {
    const python = startProcess([PYTHON, '-c', PYTHON_CLIENT], PYTHON_ENV)
    const [out, errors] = await Promise.all([text(python.stdout!), text(python.stderr!)])
    assert.equal(out, 'key_refused\nfrom Python\n[]\n', errors)
  }
  await Promise.all([app.close(), wrong.close()])
}

/** The user `ana` has all three permissions for the names that begin with `ana`. */
export async function checkLimitedLogin(): Promise<void> {
  const [app, ana] = [connectAs('app'), connectAs('ana')]
  await app.call('queue.set', { queue: 'others' })
  await app.call('queue.set', { queue: 'ana-window', channel: 'others' })
  await ana.call('queue.set', { queue: 'ana-jobs' })
  const { n } = await ana.call('enqueue', { channel: 'ana-jobs', payload: 1 })
  const worker = ana.work('ana-jobs', () => 'done')
  assert.equal(await ana.result('ana-jobs', n), 'done')
  await worker.stop()
  const listed = (await ana.call('queues', {})).queues.map(({ queue }) => queue)
  assert.deepEqual(listed, ['ana-jobs', 'ana-window'])
  const refused: [string, Data][] = [
    ['enqueue', { channel: 'others', payload: 1 }],
    ['history', { channel: 'others' }],
    ['queue.take', { queue: 'others' }],
    ['queue.take', { queue: 'ana-window' }],
    ['queue.take', { queue: 'ana-jobs', term: 1 }],
    ['queue.purge', { queue: 'others' }],
    ['queue.set', { queue: 'ana-more', channel: 'others' }],
    ['publications', {}],
    ['routes', {}],
    ['login', { user: 'mole', password: 'its-password' }],
  ]
  for (const [service, data] of refused) {
    await assert.rejects(ana.call(service, data), { reason: 'no_right' }, service)
    assert.equal((await rpcAs('ana:secret', service, data)).reason, 'no_right', service)
  }
  assert.equal((await rpcAs('ana:secret', 'enqueue', { channel: 'ana-jobs', payload: 2 })).status, 'OK')
  await assert.rejects(ana.serve('twice', {}, () => ({})).ready, /needs the tag administrator/)
  await Promise.all([app.close(), ana.close()])
}
