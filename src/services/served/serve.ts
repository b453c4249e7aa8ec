/**
 * The servers' half of the service `serve`, by which a user's program becomes a worker of an RPC service. The broker
 * does the actual work: it passes calls to the worker and answers back, and reads the fields from `wait_ms` on. The
 * servers get only the first `serve` of a connection, and only if the broker allows it. They record the service's name,
 * summary and JSON Schema in the replicated state, so that clients can list it. `prepare` turns a request into an
 * event, unless it changes nothing, and every server runs `apply` on that event.
 */
import { z } from 'zod'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { FROZEN, isStoredServiceName } from '../../protocol/frozen.ts'
import { checkJson } from '../../protocol/json-values.ts'
import { isServedName, RECORDED, SERVE, SERVED_LIMITS, SERVED_NAME_FORM } from '../../protocol/served.ts'
import { NOTHING, orderedService } from '../define.ts'
import { ANY_TYPE, checked, optional, optionalText, refusing } from '../schema.ts'
import { applyForget } from './forget.ts'
import { findServed, type ServedState } from './state.ts'

const { names: maxNames, schemaBytes, schemaDepth, summaryLength, waitMs } = SERVED_LIMITS
const TOO_MANY = `a cluster records at most ${maxNames} names of workers; service:forget frees unused ones`
const SUCCESS: Data = { status: 'OK', [RECORDED]: true }

const checkServedName = (name: unknown): Refusal | null =>
  isServedName(name) ? null : refuse('bad_request', `name must be ${SERVED_NAME_FORM}; got ${quote(name)}`)

/** Checks the schema of a stored event, against limits that never change, so that every release applies it alike. */
const isStoredSchema = (schema: unknown): boolean =>
  isMap(schema) &&
  checkJson(
    'schema',
    schema,
    { bytes: FROZEN.served.schemaBytes, depth: FROZEN.served.schemaDepth },
    JSON.stringify,
  ) === null

function checkSchema(schema: unknown): Refusal | null {
  if (schema == null) return null
  if (!isMap(schema)) return refuse('bad_request', `schema must be a map with a JSON Schema, got ${quote(schema)}`)
  return checkJson('schema', schema, { bytes: schemaBytes, depth: schemaDepth }, JSON.stringify)
}

/** JSON with sorted keys, because some languages write a map in another order each time. */
const canonicalJson = (value: unknown): string =>
  JSON.stringify(value, (_, part: unknown) =>
    isMap(part) ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1))) : part,
  )

const schema = z.unknown().check(refusing(checkSchema)).optional()

/** A field that the broker checks. */
const brokerField = (description: string, type: string[]) => z.unknown().optional().meta({ description, type })

/**
 * @contract serve
 * Each `serve` answers one call and asks for the next, as [the protocol](protocol.md#rpc-workers) shows. If a call
 * arrives within `wait_ms` (0 by default), the reply has `call`, the caller's `id` if any, and `request`. `request` is
 * the caller's `data`, byte for byte, except that a user's `token` becomes a weak one of the same length, whose
 * signature begins with `for-worker-`.
 *
 * `name` has 1 to 64 of `a-z 0-9 _ . -`, starts with a letter, and does not start with `rpc.`. The first `serve` of a
 * connection records `name`, `summary` and `schema` in `services.jsonl`; an omitted field keeps its value. Nothing
 * checks requests against the schema. The name of a built-in service, of a plug-in or in `BROKER_ROUTES` is refused
 * with `reserved_name`, with [some exceptions](workers.md). For those, an envelope with `builtin: true` still reaches
 * the servers. Unless the operator [allows the name](access.md#rpc-workers), the answer is `unauthorised`.
 *
 * Only the connection that received a call can answer it; other answers are ignored. `reply` becomes the caller's
 * `data`, byte for byte, with `clock` replaced and a missing `timestamp` added. A value other than a map or nil becomes
 * `{"result": value}`. The default code of an `error` is `internal`. In JSON, requests and replies are written like
 * payloads.
 *
 * With `last`, this request and the connection's waiting ones are answered at once. A DEALER may also send `watch:
 * true`: if the call that it gets has had no caller for 5 s, a second reply `{"abandoned": call}` follows, but the
 * worker must still answer the call. A `serve` with the id of an earlier one on its connection replaces the earlier
 * one, or gets the same call.
 */
export const serve = orderedService({
  name: SERVE,
  summary: 'Makes a connection to the broker a worker of a service. Gateways refuse it.',
  schema: z.object({
    name: checked(checkServedName).describe('the name of the service'),
    summary: optionalText(summaryLength, 'one sentence that says what the service does')
      // `apply` counts UTF-16 code units, while `optionalText` counts code points.
      .refine((text) => (text ?? '').length <= summaryLength, `must have at most ${summaryLength} UTF-16 code units`),
    schema: schema.meta({ description: 'the JSON Schema of its requests', type: ['object', 'null'] }),
    wait_ms: optional(0, waitMs, 'how long to wait for a call'),
    call: brokerField('the call that is answered', ['string', 'null']),
    reply: brokerField('its reply', ANY_TYPE),
    error: brokerField('why it has failed: a text, or code and description', ['string', 'object', 'null']),
    last: z.boolean().nullish().describe('whether the worker takes no further calls'),
  }),
  log: 'services',
  // The broker decides which key may serve a name.
  needs: NOTHING,
  prepare(request, state: ServedState) {
    const { name } = request
    const recorded = findServed(state, name)
    if (recorded === undefined && state.served.length >= maxNames) return { refusal: refuse('too_large', TOO_MANY) }
    // A field that the request omits keeps its recorded value.
    const summary = request.summary ?? recorded?.summary ?? ''
    const schema = (request.schema as Data | null | undefined) ?? recorded?.schema ?? null
    const isSame = recorded?.summary === summary && canonicalJson(recorded.schema) === canonicalJson(schema)
    return isSame ? { data: SUCCESS } : { body: { name, summary, schema } }
  },
  apply({ body: { name, summary, schema, forget } }, state) {
    // `service:forget` writes to the same log, and a log has only one `apply`.
    if (forget !== undefined) return applyForget(forget, state)
    if (!isStoredServiceName(name) || typeof summary !== 'string' || summary.length > FROZEN.served.summaryLength)
      return 'bad_request'
    if (schema != null && !isStoredSchema(schema)) return 'bad_request'
    const others = state.served.filter((entry) => entry.name !== name)
    if (others.length >= FROZEN.served.names) return 'too_large'
    // The copy through JSON makes the entry the same as after a restart, which reads it from the file.
    const entry = JSON.parse(JSON.stringify({ name, summary, schema: schema ?? null }))
    state.served = [...others, entry].sort((a, b) => (a.name < b.name ? -1 : 1))
    return null
  },
  describe: (code) => (code === 'too_large' ? TOO_MANY : code),
  successAt: () => SUCCESS,
})
