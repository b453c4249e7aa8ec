/** Versions of Node differ in their `fetch` and their promise hooks, so run this on each of them. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { HandlerRun } from '../../../src/client/closing/run.ts'
import { aborted } from '../../../src/platform/base/waiting.ts'

async function serve(t: TestContext): Promise<string> {
  const server = createServer(({ url }, response) => (url === '/endless' ? response.write('a') : response.end('all')))
  t.after(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

const SIGNALS = {
  'its signal': (signal: AbortSignal) => signal,
  'a derived signal': (signal: AbortSignal) => AbortSignal.any([signal, new AbortController().signal]),
}

for (const [signalKind, derive] of Object.entries(SIGNALS))
  for (const [path, expected] of Object.entries({ finished: ['all', false], endless: ['aborted', true] }))
    test(`an interruption of a handler whose fetch with ${signalKind} is ${path}`, async (t) => {
      const url = await serve(t)
      const run = new HandlerRun()
      const controller = new AbortController()
      const signal = derive(controller.signal)
      const response = await run.start(() => fetch(`${url}/${path}`, { signal, method: 'POST', body: 'order' }))
      await nextTurn()
      run.interrupt(controller)
      const text = await response.text().catch(() => 'aborted')
      assert.deepEqual([text, run.isCutShort], expected)
      assert.deepEqual([signal.aborted, run.isCutShort], [true, true])
      run.end()
    })

test('a rejected wait cuts short the handlers that share it, and no others', async () => {
  const owner = new HandlerRun()
  const early = new HandlerRun()
  const late = new HandlerRun()
  const other = new HandlerRun()
  const runs = [owner, early, late, other]
  const wait = owner.start(() =>
    owner.wait(undefined, (signal) => aborted(signal!).then(() => signal!.throwIfAborted())),
  )
  const share = async () => {
    try {
      await wait
    } catch {}
  }
  const ended = [early.start(share), other.start(() => nextTurn().then(nextTurn).then(nextTurn))]
  for (const run of runs) run.interrupt(new AbortController())
  await Promise.all(ended)
  await late.start(share)
  for (const run of runs) run.end()
  assert.deepEqual(
    runs.map((run) => run.isCutShort),
    [true, true, true, false],
  )
})
