/** The requests that declare, delete, purge, publish and get. */
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { type Command, misuse } from './words.ts'

type Action = {
  method: string
  /** A name in braces is a field, which is then required. */
  path: string
  /** The fields of the body. Those with `!` are required. */
  body?: string
}

const POLICY = 'pattern! definition! priority apply_to'
const BINDING = 'bindings/{vhost}/e/{source}/{destination_type}/{destination}'
const OBJECTS: Readonly<Record<string, [path: string, body: string]>> = {
  queue: ['queues/{vhost}/{name}', 'durable auto_delete arguments queue_type type node'],
  exchange: ['exchanges/{vhost}/{name}', 'type durable auto_delete internal arguments'],
  vhost: ['vhosts/{name}', 'description default_queue_type tracing'],
  user: ['users/{name}', 'password password_hash hashing_algorithm tags'],
  permission: ['permissions/{vhost}/{user}', 'configure! write! read!'],
  policy: ['policies/{vhost}/{name}', POLICY],
  operator_policy: ['operator-policies/{vhost}/{name}', POLICY],
}

export const ACTIONS: ReadonlyMap<string, Action> = new Map([
  ...Object.entries(OBJECTS).flatMap(([kind, [path, body]]): [string, Action][] => [
    [`declare ${kind}`, { method: 'PUT', path, body }],
    [`delete ${kind}`, { method: 'DELETE', path }],
  ]),
  ['declare binding', { method: 'POST', path: BINDING, body: 'routing_key arguments' }],
  ['delete binding', { method: 'DELETE', path: BINDING, body: 'properties_key routing_key arguments' }],
  ['purge queue', { method: 'DELETE', path: 'queues/{vhost}/{name}/contents' }],
  [
    'publish',
    {
      method: 'POST',
      path: 'exchanges/{vhost}/{exchange}/publish',
      body: 'routing_key payload payload_encoding properties',
    },
  ],
  ['get', { method: 'POST', path: 'queues/{vhost}/{queue}/get', body: 'count ackmode encoding' }],
])

const AS_JSON = /^(arguments|definition|properties|priority|count|durable|auto_delete|internal|tracing)$/

function parseField(name: string, text: string): unknown {
  try {
    return AS_JSON.test(name) ? JSON.parse(/^(true|false)$/i.test(text) ? text.toLowerCase() : text) : text
  } catch {
    throw misuse(`the value of ${quote(name)} is not JSON: ${text}`)
  }
}

/** @throws {AdminError} */
export function requestOf(command: Command): { method: string; path: string; body: Data } {
  const { action, fields, operands, options } = command
  const { method, path, body = '' } = ACTIONS.get(action)!
  if (operands.length > 0) throw misuse(`Argument ${quote(operands[0]!)} not in the name=value format`)
  const inBody = body.match(/\w+/g) ?? ([] as string[])
  const unknown = Object.keys(fields).find((name) => !inBody.includes(name) && !path.includes(`{${name}}`))
  if (unknown !== undefined) throw misuse(`Argument ${quote(unknown)} is not recognised`)
  const { destination_type: to = 'queue' } = fields
  if (!/^(q|e)/.test(to)) throw misuse('destination_type must be queue or exchange')
  const inPath: Command['fields'] = {
    vhost: options.vhost ?? options.declare_vhost ?? '/',
    ...fields,
    exchange: fields.exchange || 'amq.default',
    destination_type: to[0]!,
  }
  const missing = [
    ...(path.match(/\w+(?=\})/g) ?? []).filter((name) => !inPath[name]),
    ...(body.match(/\w+(?=!)/g) ?? []).filter((name) => fields[name] === undefined),
  ]
  if (missing.length > 0) throw misuse(`mandatory argument ${quote(missing[0]!)} is required`)
  const given = inBody.flatMap((name) => (fields[name] === undefined ? [] : [[name, parseField(name, fields[name])]]))
  return {
    method,
    path: path.replace(/\{(\w+)\}/g, (_, name) => encodeURIComponent(inPath[name]!)),
    body: withDefaults(command, Object.fromEntries(given)),
  }
}

function withDefaults({ action, version }: Command, given: Data): Data {
  const { queue_type, node: _, apply_to, ...body } = given
  if (action === 'declare queue') {
    const { type = queue_type, ...rest } = body
    const typed = type === undefined ? {} : { 'x-queue-type': type }
    return { durable: true, ...rest, arguments: { ...(body.arguments as Data), ...typed } }
  }
  if (action === 'declare exchange') return { type: 'direct', durable: true, ...body }
  if (action === 'declare user') {
    const algorithm = String(body.hashing_algorithm ?? 'sha256').toLowerCase()
    return { tags: '', ...body, hashing_algorithm: algorithm.replace(/^(?!rabbit_)/, 'rabbit_password_hashing_') }
  }
  if (action === 'publish') return { routing_key: '', properties: {}, payload_encoding: 'string', ...body }
  if (action === 'get') return { count: 1, ackmode: `ack_requeue_${version === 1}`, encoding: 'auto', ...body }
  return { ...body, ...(apply_to !== undefined && { 'apply-to': apply_to }) }
}
