/** The entries of a definitions file, as RabbitMQ 3 and 4 export them, and as people write them. */
import { z } from 'zod'
import { isMap } from '../../../protocol/envelope.ts'

const short = z.string().refine((text) => Buffer.byteLength(text) <= 255, 'must have at most 255 bytes')
const name = short.refine((text) => !/[\r\n]/.test(text) && text.isWellFormed(), 'must be one line of Unicode')
const filled = name.min(1, 'must not be empty')
/** An export of one virtual host leaves this out. */
const vhost = filled.optional()

/** Erlang writes an empty map as an empty list. */
export const isEmpty = (value: unknown): boolean =>
  value == null || value === '' || (typeof value === 'object' && Object.keys(value).length === 0)

const map = z.preprocess(
  (value) => (isEmpty(value) ? {} : value),
  z.custom<Record<string, unknown>>(isMap, 'must be an object'),
)
const optionalMap = map.default({})
const limits = z.unknown().optional()
const flags = { durable: z.boolean().default(true), auto_delete: z.boolean().default(false), arguments: optionalMap }
const access = { user: filled, vhost: filled, write: z.string(), read: z.string() }

export const SCHEMAS = {
  vhosts: z.object({ name: filled, limits, metadata: optionalMap, default_queue_type: z.string().nullish() }),
  users: z.object({
    name: filled,
    password: z.string().optional(),
    password_hash: z.string().nullish(),
    hashing_algorithm: z.string().nullish(),
    tags: z.union([z.string(), z.array(z.string())], 'must be a text or a list of texts').default([]),
    limits,
  }),
  permissions: z.object({ ...access, configure: z.string() }),
  topic_permissions: z.object({ ...access, exchange: name }),
  policies: z.object({
    vhost,
    name,
    pattern: z.string(),
    'apply-to': z.enum(['all', 'queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges']).default('all'),
    priority: z.int().default(0),
    definition: map,
  }),
  exchanges: z.object({ vhost, name, type: z.string(), internal: z.boolean().default(false), ...flags }),
  queues: z.object({ vhost, name: filled, type: z.string().optional(), ...flags }),
  bindings: z.object({
    vhost,
    source: name,
    destination: filled,
    destination_type: z.enum(['queue', 'exchange']),
    routing_key: short.default(''),
    arguments: optionalMap,
  }),
  parameters: z.object({ vhost, component: z.string(), name: z.string(), value: z.unknown() }),
  global_parameters: z.object({ name: z.string(), value: z.unknown() }),
}

const pairs = z.array(z.tuple([z.string(), z.unknown()]))
const fromPairs = (value: unknown): unknown => {
  const { data } = pairs.safeParse(value)
  return data === undefined ? value : Object.fromEntries(data)
}

/** The value of such a parameter. `rabbitmqctl` writes its definition as a list of pairs. */
export const OPERATOR_POLICY = z.strictObject({
  ...SCHEMAS.policies.omit({ vhost: true, name: true }).shape,
  definition: z.preprocess(fromPairs, map),
})

export type Section = keyof typeof SCHEMAS
export type Entry<Name extends Section> = z.output<(typeof SCHEMAS)[Name]>

/** Two entries of a section that agree in these fields are about the same thing. */
export const IDENTITY = ['vhost', 'user', 'exchange', 'component', 'name', 'source', 'destination'] as const
