/** What clients send, in each of the three ways: ZeroMQ, JSON-RPC and RabbitMQ. */
import assert from 'node:assert/strict'
import { createDialectHandlers } from '../../src/amqp/services/course/handlers.ts'
import { CallError, type Client } from '../../src/client/client.ts'
import { createEventReader } from '../../src/core/records/event.ts'
import { makeLine } from '../../src/core/records/lines.ts'
import { COOKIE, tokenOf } from '../../src/http/gateway/access/caller.ts'
import { answer, readMessage } from '../../src/http/rpc/json-rpc.ts'
import { readToken } from '../../src/platform/keys/tokens.ts'
import { refusalOf } from '../../src/platform/process/http-guard.ts'
import { type Data, readBody } from '../../src/protocol/envelope.ts'
import { type Refusal, refuse } from '../../src/protocol/errors.ts'
import { fromJson, isJson, toJson } from '../../src/protocol/json.ts'
import { decodeRequest, encode, MalformedError } from '../../src/protocol/msgpack/codec.ts'
import type { Origin } from '../../src/protocol/replica.ts'
import { checkRequest } from '../../src/protocol/service.ts'
import { readTimestamp } from '../../src/protocol/time.ts'
import { createApplication } from '../../src/services/index.ts'
import { BYTES, JSON_TEXT, MESSAGEPACK } from '../formats.ts'
import { type Targets, unless } from '../target.ts'
import { json, ORIGIN, ofOldClients, recorded } from './samples.ts'

const user = 'ana'
const entry = { user, name: 'rock', track: 'imagine' }
const CALLS: Record<string, Data> = {
  channel: { channel: 'geral' },
  message: { src: user, dst: user, message: 'olá' },
  history: { user, limit: 5, before: 9 },
  publications: { channel: 'geral' },
  sum: { a: 1, b: 2.5 },
  mean: { values: [1, 2] },
  search: { name: user },
  catalog: { query: 'queen', limit: 1 },
  'playlist.create': entry,
  'playlist.add': entry,
  'playlist.get': entry,
  'playlist.remove': entry,
  'playlist.delete': entry,
  'profile.set': { user, about: 'a', city: 'b', genre: 'rock' },
  'profile.get': { user },
  play: { user, track: 'imagine', note: 'n' },
  top: { limit: 3 },
}

const song = { user_id: 'user1', musica: { id: 1, titulo: 'a' } }
/** Each sample begins with a line that names its queue. */
const DELIVERIES: [queue: string, body: Data][] = [
  ['service_soma', { a: 1, b: '2.5' }],
  ['service_media', { valores: [1, 2.5, true] }],
  ['service_busca', { nome: 'ana' }],
  ['service_busca', { id: 2 }],
  ['catalogo_queue', { action: 'pesquisar', query: 'queen' }],
  ['gateway_queue', { service: 'usuarios', action: 'get_perfil', user_id: 1 }],
  ['usuarios_queue', { action: 'registrar_reproducao', ...song }],
  ['playlists_queue', { action: 'criar_playlist', user_id: 'user1', nome: 'a' }],
  ['playlists_queue', { action: 'adicionar_musica', playlist_id: 1, ...song }],
  ['playlists_queue', { action: 'listar_playlists', user_id: 'user1' }],
]

/** A request whose clock is msgpackr's `undefined`, and whose timestamp is msgpack-lite's Date. */
const WITH_EXTENSIONS = Buffer.from(
  '\x82\xa7service\xa5users\xa4data\x82\xa5clock\xd4\0\0\xa9timestamp\xc7\x09\x0d\xcb\x42\x79\0\0\0\0\0\0',
  'latin1',
)

export const REQUESTS: Targets = {
  requests() {
    const serve = createServices()
    const calls = Object.entries(CALLS).map(([service, data]) => encode({ service, data }))
    return {
      format: MESSAGEPACK,
      samples: [...recorded('request'), ...ofOldClients(), ...calls, WITH_EXTENSIONS],
      read(input) {
        const value = unless(MalformedError, () => decodeRequest(input))
        if (value === undefined) return false
        return readBody(value).requests.every(({ service, data, wrong }) => {
          readTimestamp(data.timestamp)
          return wrong === null && 'data' in serve(service, data)
        })
      },
    }
  },

  'json-bodies': () => ({
    format: JSON_TEXT,
    samples: Object.entries(CALLS).map(([service, data]) => json({ service, data })),
    read(input) {
      const packed = isJson(input) ? fromJson(input) : null
      if (packed === null || 'code' in packed) return false
      JSON.parse(toJson(packed)!.toString())
      return true
    },
  }),

  'json-rpc': () => ({
    format: JSON_TEXT,
    samples: [
      json({ jsonrpc: '2.0', method: 'login', params: { user: 'josé' }, id: 'a' }),
      json([
        { jsonrpc: '2.0', method: 'sum', params: [1, 2], id: 1 },
        { jsonrpc: '2.0', method: 'users' },
      ]),
    ],
    async read(input) {
      const message = readMessage(input)
      if (message.entries.every((one) => 'wrong' in one)) return false
      JSON.parse((await answer(message, async ({ params }) => ({ result: params })).response) ?? 'null')
      return true
    },
  }),

  /** Each line of the input is the value of one header. */
  'http-headers'() {
    const token = `YW5h.1.${'a'.repeat(43)}`
    return {
      format: BYTES,
      samples: [
        Buffer.from(`localhost:8080\nBearer ${token}`),
        Buffer.from(`[::1]:80\n\na=b; ${COOKIE}=${token}\nhttp://[::1]:80\nsame-origin\ncors`),
      ],
      read(input) {
        const [host, authorization, cookie, origin, site, mode] = input.toString('latin1').split('\n')
        const claims = readToken(tokenOf({ headers: { authorization, cookie } }))
        return refusalOf({ host, origin, site, mode }, { corsOrigin: null, ownNames: [] }) === null && claims !== null
      },
    }
  },

  amqp() {
    const serve = createServices()
    const call = async (service: string, data: Data): Promise<Data> => {
      const reply = serve(service, data)
      if ('refusal' in reply) throw new CallError(reply.refusal.code, reply.refusal.description, false)
      return reply.data
    }
    const handlers = createDialectHandlers({ call } as unknown as Client, () => {})
    const { signal } = new AbortController()
    return {
      format: JSON_TEXT,
      samples: DELIVERIES.map(([queue, body]) => Buffer.from(`${queue}\n${json(body)}`)),
      async read(input) {
        const end = input.indexOf('\n')
        const handle = handlers.get(input.toString('latin1', 0, end)) ?? handlers.get('gateway_queue')!
        const body = input.subarray(end + 1)
        const reply = await handle({ body, contentType: undefined, wantsReply: true, key: 'k', signal })
        return !reply!.text.includes('"error"')
      },
    }
  },
}

/** The state grows with every write, as it should, so it begins anew after this many. */
const MAX_WRITES = 50
const HEAD = { clock: 1, origin: ORIGIN as Origin, seq: 1, id: 'a', time: 1 }

/** The real services, without replication and files. */
function createServices(): (name: string, data: Data) => { data: Data } | { refusal: Refusal } {
  const app = createApplication()
  let state = app.create()
  let writes = 0
  return (name, data) => {
    const service = app.services.get(name)
    if (service === undefined) return { refusal: refuse('unknown_service', name) }
    const checked = checkRequest(service.schema, data)
    if ('refusal' in checked) {
      assert.notEqual(checked.refusal.code, 'internal', checked.refusal.description)
      return checked
    }
    if (service.ack === 'stateless') return service.answer(checked.request, app.host)
    if (service.ack === 'read') {
      const read = service.read(checked.request, state, HEAD.time)
      return 'query' in read ? { data: { items: [], next: null } } : read
    }
    if (++writes % MAX_WRITES === 0) state = app.create()
    const prepared = service.prepare(checked.request, state, { id: HEAD.id, now: HEAD.time })
    if (!('body' in prepared)) return prepared
    const { body } = prepared
    const read = createEventReader(Buffer.from(makeLine(HEAD, body)), HEAD.origin)
    assert.ok(read(0, 'any', HEAD.seq), 'other servers refuse this event')
    const code = service.apply?.({ ...HEAD, n: writes, body }, state)
    return code ? { refusal: refuse(code, name) } : { data: service.success }
  }
}
