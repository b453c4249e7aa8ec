/** Calls of `history` come in turns, because each brings half a megabyte; other calls do not wait for them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { CallError, type CallOptions, type Client, type Data } from '../../../src/client/client.ts'
import { createInvoke } from '../../../src/http/rpc/calls.ts'
import { answer, readMessage } from '../../../src/http/rpc/json-rpc.ts'
import { createMethods } from '../../../src/http/rpc/methods.ts'
import { Semaphore } from '../../../src/http/rpc/semaphore.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { PackedPayload } from '../../../src/protocol/msgpack/packed-payload.ts'
import { createApplication } from '../../../src/services/index.ts'

const methods = createMethods(createApplication().services)

type Asked = { service: string; deadlineMs: number | undefined; answer(data: Data): void }

/** Requests of a gateway whose cluster answers when a test says so. @param most calls of `history` at a time, of all */
function createGateway(most: number) {
  const asked: Asked[] = []
  const call = (service: string, _: Data, { deadlineMs }: CallOptions = {}): Promise<Data> =>
    new Promise((resolve) => asked.push({ service, deadlineMs, answer: resolve }))
  const semaphore = new Semaphore(most)
  const options = { client: { call } as Pick<Client, 'call'>, methods, discover: () => ({}), semaphore }
  return {
    asked,
    semaphore,
    /** A batch of so many. */
    request(methods: readonly string[], noRoom: () => CallError | null = () => null) {
      const invoke = createInvoke(options, null, noRoom)
      return methods.map((method, index) => invoke({ method, params: {}, index }))
    },
  }
}
const times = (count: number): string[] => Array.from({ length: count }, () => 'history')

test('history calls are limited to two for each request and to a total; other services run at once', async () => {
  const { asked, request, semaphore } = createGateway(5)
  const [first] = request(times(10))
  request(times(10))
  await turn()
  assert.equal(asked.length, 4, 'two of each request')
  request(['history', 'publish', 'history'])
  await turn()
  assert.deepEqual(
    asked
      .map(({ service }) => service)
      .slice(4)
      .sort(),
    ['history', 'publish'],
    'five in all',
  )
  asked[0]!.answer({ items: [] })
  assert.deepEqual(await first, { result: { items: [] } })
  await turn()
  assert.equal(asked.length, 7, 'the next has its turn')
  for (let i = 0; i < asked.length; i++) {
    asked[i]!.answer({})
    await turn()
  }
  assert.equal(asked.length, 23)
  assert.equal(semaphore.taken, 0)
})

test('once a result does not fit, the request makes no further history calls', async () => {
  const { asked, request, semaphore } = createGateway(5)
  let full: CallError | null = null
  const outcomes = Promise.all(request([...times(9), 'publish'], () => full))
  await turn()
  full = new CallError('too_large', 'no room', false)
  for (const { answer } of asked) answer({})
  const [done, , refused] = await outcomes
  assert.deepEqual(asked.map(({ service }) => service).sort(), ['history', 'history', 'publish'])
  assert.deepEqual(done, { result: {} })
  assert.deepEqual('error' in refused! && refused.error.data, {
    code: 'too_large',
    description: 'no room',
    retriable: false,
    service: 'history',
  })
  assert.equal(semaphore.taken, 0)
})

test('once a result does not fit, queued history calls are refused, and new ones are refused at once', async () => {
  const { asked, request, semaphore } = createGateway(1)
  let full: CallError | null = null
  const [first, second] = request(times(2), () => full)
  await turn()
  full = new CallError('too_large', 'no room', false)
  const [late] = request(times(1), () => full)
  assert.ok('error' in (await late!))
  asked[0]!.answer({})
  assert.ok('result' in (await first!))
  assert.ok('error' in (await second!))
  assert.equal(asked.length, 1)
  assert.equal(semaphore.taken, 0)
})

test('a call that waited too long is told to retry, and a late call gets only the remaining time', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const { asked, request, semaphore } = createGateway(1)
  const [first, second] = request(times(2))
  await turn()
  assert.ok(asked[0]!.deadlineMs! <= 15_000 && asked[0]!.deadlineMs! > 5000)
  t.mock.timers.tick(10_000)
  const refused = await second
  assert.ok('error' in refused!)
  assert.equal(refused.error.code, -32010)
  assert.equal(refused.error.data?.retriable, true)
  asked[0]!.answer({})
  assert.deepEqual(await first, { result: {} })
  assert.equal(asked.length, 1)
  assert.equal(semaphore.taken, 0)
})

test('wait_ms is taken as 0 in a batch, and where no wait is offered, as in the AMQP gateway', async () => {
  const call = async (_: string, data: Data): Promise<unknown> => data.wait_ms
  const options = {
    client: { call } as Pick<Client, 'call'>,
    methods,
    discover: () => ({}),
    semaphore: new Semaphore(1),
  }
  const waitOf = (index: number | null, beginWait?: () => AbortSignal | 'full') =>
    createInvoke(options, null, () => null, beginWait)({ method: 'queue.take', params: { wait_ms: 500 }, index })
  const allow = (): AbortSignal => new AbortController().signal
  assert.deepEqual(
    await Promise.all([waitOf(null, allow), waitOf(0, allow), waitOf(null, () => 'full'), waitOf(null)]),
    [500, 0, 0, 0].map((result) => ({ result })),
  )
})

test('a worker gets all digits of an integer, and its reply keeps a time beside bytes', async () => {
  const call = async (_: string, data: Data) => ({ ...data, more: [new Date(0), Buffer.of(255)] })
  const options = {
    client: { call } as Pick<Client, 'call'>,
    methods,
    discover: () => ({}),
    semaphore: new Semaphore(1),
  }
  const body = Buffer.from('{"jsonrpc":"2.0","id":1,"method":"echo","params":{"ids":[9007199254740993]}}')
  const { response } = answer(
    readMessage(body),
    createInvoke(options, null, () => null),
  )
  assert.match(String(await response), /"ids":\[9007199254740993\],"more":\["1970-01-01T00:00:00.000Z","\/w=="\]/)
})

test('a number that would reach a worker changed is refused', async () => {
  const call = async (_: string, data: Data) => data
  const options = {
    client: { call } as Pick<Client, 'call'>,
    methods,
    discover: () => ({}),
    semaphore: new Semaphore(1),
  }
  const invoke = createInvoke(options, null, () => null)
  const send = async (method: string, number: string) => {
    const body = Buffer.from(`{"jsonrpc":"2.0","id":1,"method":"${method}","params":{"a":${number}}}`)
    return String(await answer(readMessage(body), invoke).response)
  }
  const long = '123456789012345678901234567890'
  for (const number of [long, '1e400']) assert.match(await send('echo', number), /"bad_request".*"a has .* fit/)
  assert.match(await send('echo', String(1e20)), /"result"/)
  assert.match(await send('sum', long), /"result"/)
})

/** @returns the data that the cluster gets, or the description of the refusal */
async function enqueued(params: string): Promise<Data | string> {
  let sent: Data | undefined
  const call = async (_: string, data: Data): Promise<Data> => {
    sent = data
    return {}
  }
  const client = { call } as Pick<Client, 'call'>
  const invoke = createInvoke({ client, methods, discover: () => ({}), semaphore: new Semaphore(1) }, null, () => null)
  const body = Buffer.from(`{"params":{"payload":0},"jsonrpc":"2.0","id":1,"method":"enqueue","params":${params}}`)
  const response = await answer(readMessage(body), invoke).response
  return sent ?? JSON.parse(response!).error.data.description
}

test('a payload is packed once and exactly, and of equal keys the last one counts', async () => {
  const params = String.raw`{"jobs":[{"payload":1}],"jobs": [ 7, {"payload":2,"p\u0061yload" : {"b":1.0, "1":"]"} }, {} ] }`
  const { jobs } = (await enqueued(params)) as { jobs: [number, { payload: PackedPayload }, Data] }
  assert.deepEqual([jobs[0], jobs[2]], [7, {}])
  assert.ok(jobs[1].payload instanceof PackedPayload)
  assert.equal(jobs[1].payload.text, '{"b":1.0,"1":"]"}')
})

test('a payload that no server would store is refused before it joins the calls of others', async () => {
  const nested = (depth: number, inner: string): string =>
    `{"payload":${'['.repeat(depth)}${inner}${']'.repeat(depth)}}`
  const depth = LIMITS.payloadDepth
  for (const inner of ['1', '{"$bin":"AA=="}']) assert.equal(typeof (await enqueued(nested(depth, inner))), 'object')
  // The second has `[[]]` in it.
  for (const params of [nested(depth, '{}'), nested(depth - 1, '{"$msgpack":"kZA="}')])
    assert.equal(await enqueued(params), `payload must be nested at most ${depth} deep`)
  assert.match(String(await enqueued(nested(0, '{"$msgpack":"1////////////w=="}'))), /nanoseconds/)
})
