/** The management API on the health port, for processes with the cluster's key (platform/keys/api-calls.ts). */
import type { Readable } from 'node:stream'
import { type ApiCall, type ApiSeals, CALL_MS, createApiSeals, LINE_BYTES } from '../../../platform/keys/api-calls.ts'
import type { JsonAnswer } from '../../../platform/process/health.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import { decodeLines } from '../../../platform/text/decode.ts'
import type { Login } from '../access/logins.ts'
import type { Listener } from '../listener.ts'
import type { Vhosts } from '../vhosts.ts'
import type { Api } from './api.ts'
import { maxBodyBytes, tooLarge } from './bodies.ts'
import { notAuthorised } from './errors.ts'
import { Viewer } from './viewer.ts'

export type DoorOptions = {
  api: Api
  listener: Listener
  /** It makes the calls that a message sends to `compasso.rpc`. */
  client: Login['client']
}

/** @returns null unless the request is whole, and has this id  @throws {HttpError | TextError} */
async function openCall(seals: ApiSeals, id: string, request: Readable): Promise<(ApiCall & { body: Buffer }) | null> {
  const [lines, texts] = [
    decodeLines(request.iterator({ destroyOnReturn: false }), 'the request', { maxBytes: LINE_BYTES }),
    [] as string[],
  ]
  const first = seals.calls.open((await lines.next()).value ?? '')
  if (first?.id !== id) return null
  let bytes = 0
  for await (const line of lines) {
    const piece = seals.pieces.open(line)
    if (piece?.id !== id || piece.index !== texts.length) return null
    bytes += Buffer.byteLength(piece.text)
    if (bytes > maxBodyBytes()) throw tooLarge(maxBodyBytes())
    texts.push(piece.text)
  }
  return texts.length === first.pieces ? { ...first.call, body: Buffer.from(texts.join('')) } : null
}

export function addSealedDoor({ addRoute, clusterKey, audit }: RoleContext, options: DoorOptions): void {
  const { api, listener, client } = options
  const seals = createApiSeals(clusterKey)
  /** D50: the tickets that have been used, with the times at which they expire. */
  const used = new Map<string, number>()

  const logIn = ({ as }: ApiCall, vhosts: Vhosts): Viewer => {
    const login: Login = { user: as?.user ?? 'rabbitmqctl', guard: null, client }
    if (!as?.isDefined) return new Viewer(login, vhosts, as === undefined)
    const defined = vhosts.stored.users.get(as.user)
    if (defined === undefined) throw notAuthorised(`the listener has no user '${as.user}'`)
    return new Viewer({ ...login, defined }, vhosts)
  }

  addRoute('POST', '/amqp/api', async ({ token, body }): Promise<JsonAnswer> => {
    const [ticket, { standing }] = [seals.tickets.open(token), listener]
    if (ticket === null || used.has(ticket.id)) {
      audit('token_refused', 'refused a token for the management API')
      return [403, { error: "this needs a new token from this cluster's key, and a clock like the listener's" }]
    }
    if (standing.is !== 'active' || standing.term.n !== ticket.term)
      return [503, { error: 'this listener is not active — it is safe to try again' }]
    for (const [id, expires] of used) if (expires < Date.now()) used.delete(id)
    used.set(ticket.id, ticket.expires)
    const { id } = ticket
    const call = await openCall(seals, id, body)
    if (call === null) return [403, { error: 'the request does not belong to its token' }]
    const ending = new AbortController()
    try {
      const answer = await api.answer({
        method: call.method,
        url: `/api/${call.path}`,
        logIn: (vhosts) => logIn(call, vhosts),
        readBody: async () => call.body,
        ending,
      })
      let text = ''
      for await (const piece of answer.body) text += piece
      return [200, { sealed: seals.answers.close({ id, status: answer.status, text }, Date.now() + CALL_MS) }]
    } finally {
      ending.abort()
    }
  })
}
