/** Checks the replies of etcd's JSON gateway. It writes numbers as text and bytes as base64, and leaves out empty fields. */
import { z } from 'zod'
import type { Entry } from '../../../core/log-engine/state.ts'
import { StartError } from '../../../platform/base/start-error.ts'
import { parseJson } from '../../../protocol/envelope.ts'
import { MalformedError } from '../../../protocol/msgpack/codec.ts'
import { LOG_NAME } from './log.ts'

const COUNT = z
  .string()
  .regex(/^\d{1,15}$/, 'must be a whole number')
  .transform(Number)
const PAIR = z.object({ version: COUNT.optional(), mod_revision: COUNT, value: z.string().default('') })
const RANGE = z.object({ header: z.object({ revision: COUNT }), kvs: z.array(PAIR).optional() })
const RESULT = z.object({
  events: z.array(z.object({ kv: PAIR })),
  canceled: z.boolean(),
  cancel_reason: z.string(),
  compact_revision: COUNT,
})
const WATCHED = z.object({ result: RESULT.partial(), error: z.object({ message: z.string() }) }).partial()
const LOGIN = z.object({ token: z.string().regex(/^[!-~]+$/, 'must be printable') })

/** @throws {MalformedError} if the text is not the reply to `auth/authenticate` */
export const readToken = (text: string): string => read(LOGIN, text).token

/** @throws {MalformedError} if the text is not the reply to `kv/range` */
export const readRange = (text: string): z.output<typeof RANGE> => read(RANGE, text)

/** @throws {MalformedError} if the text is not a line of the reply to `watch` */
export const readWatched = (text: string): z.output<typeof WATCHED> => read(WATCHED, text)

/** @throws {StartError} if the pair stands for the deletion of the key */
export function entryOf({ version, mod_revision, value }: z.output<typeof PAIR>): Entry {
  if (version === undefined) throw new StartError(`somebody has deleted its key ${LOG_NAME}, which has ended the log`)
  return { offset: version, cursor: mod_revision, bytes: Buffer.from(value, 'base64') }
}

function read<T>(schema: z.ZodType<T>, text: string): T {
  const malformed = (how: string): Error => new MalformedError(`its reply is malformed, so it may not be etcd (${how})`)
  const value = parseJson(text)
  if (value === undefined) throw malformed('not JSON')
  const result = schema.safeParse(value)
  if (result.success) return result.data
  const { path, message } = result.error.issues[0]!
  throw malformed([...path, message].join(': '))
}
