/** The bytes of requests and replies in the queues. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { createDialectHandlers } from '../../../src/amqp/services/course/handlers.ts'
import type { Handler } from '../../../src/amqp/services/request.ts'
import { createRpcHandler } from '../../../src/amqp/services/rpc-handler.ts'
import { type Client, connect } from '../../../src/client/client.ts'

/** Nobody is there; the sample data needs no cluster. */
const client = connect({ broker: 'tcp://127.0.0.1:1' })
after(() => client.close(0))

async function ask(handler: Handler, body: Buffer) {
  const { signal } = new AbortController()
  const reply = await handler({ body, contentType: undefined, wantsReply: true, key: 'key', signal })
  return JSON.parse(reply!.text)
}

test('an old queue drops a byte order mark, and names the cause if a body is not UTF-8', async () => {
  const search = createDialectHandlers(client, () => {}).get('service_busca')!
  assert.deepEqual(await ask(search, Buffer.from('\ufeff{"nome": "ana"}')), { idade: 30, cidade: 'Curitiba' })
  assert.deepEqual(await ask(search, Buffer.from('{\n"nome": "joão"}', 'latin1')), {
    error: 'JSON inválido: a linha 2 do payload não está em UTF-8',
  })
  assert.match((await ask(search, Buffer.from('\ufeff{"nome": "ana"}', 'utf16le'))).error, /está em UTF-16/)
})

test('the size limit on the results of a batch in a queue counts bytes', async () => {
  const cluster = { call: async () => ({ text: '字'.repeat(100_000) }) } as unknown as Client
  const batch = Array.from({ length: 20 }, (_, id) => ({ jsonrpc: '2.0', method: 'chinese', id }))
  const handler = createRpcHandler(cluster, new Map(), () => {})
  const responses: object[] = await ask(handler, Buffer.from(JSON.stringify(batch)))
  assert.equal(responses.filter((response) => 'result' in response).length, 13)
})
