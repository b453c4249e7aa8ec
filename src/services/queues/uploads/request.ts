/**
 * Parses requests that have the field `large` in place of a payload or result. `large` refers to an *upload*, a value
 * that the sender has stored in pieces before. Each such field is replaced by an `Uploaded`, which passes for a small
 * payload, so the service's own schema and logic need not know of uploads. commit.ts later turns it into a reference to
 * the pieces.
 */
import type { z } from 'zod'
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { mapHolders, type PayloadField } from '../../../protocol/payload/fields.ts'
import { Payload } from '../../../protocol/payload/payload.ts'
import { customSchema, describedBy, invalid, type Parsed, type Schema } from '../../../protocol/service.ts'
import { optionalText } from '../../schema.ts'
import { mapOf } from '../fields.ts'
import { uploadField } from './services.ts'

const reference = mapOf({
  upload: uploadField,
  preview: optionalText(LIMITS.large.previewLength, "the beginning of the value's JSON"),
  digest: optionalText(LIMITS.keyLength, 'a hash of the value, by which a repeated request or step is recognised'),
})

export class Uploaded extends Payload {
  readonly upload: string
  readonly preview: string
  /** What a retry must repeat. It has a new upload. */
  readonly identity: string

  /**
   * A repeated step is compared with the stored one by a hash of this placeholder's text (invariant Q29 in
   * ../README.md). So the text has the sender's `digest` of the value; without one, no two uploads count as equal.
   */
  constructor({ upload, preview, digest }: z.output<typeof reference>) {
    super(JSON.stringify({ $large: digest ?? upload }))
    this.upload = upload
    this.preview = preview ?? ''
    this.identity = `${digest ?? ''} ${this.preview}`
  }
}

/**
 * Extends a schema by `large`, and marks a request that uses it with `hasUploads`. Only a request that the original
 * schema refuses is searched for `large`, so ordinary requests cost no more.
 */
export function takingLarge(schema: Schema, places: readonly PayloadField[]): Schema {
  return customSchema(describedBy(schema), (data) => {
    const parsed = schema.safeParse(data)
    return parsed.success ? parsed : (parseWithLarge(schema, places, data) ?? parsed)
  })
}

/** @returns null if the request has no `large` */
function parseWithLarge(schema: Schema, places: readonly PayloadField[], data: Data): Parsed | null {
  const names = new Set<string>()
  const faults: Parsed[] = []
  const replaced = mapHolders(data, places, (holder, field, path) => {
    const { large, ...others } = holder
    if (large == null || holder.message != null) return holder
    const { data: parsedReference, error } = reference.safeParse(large)
    const fault = (message: string, inner: readonly PropertyKey[] = []): Data => {
      faults.push(invalid([`${path}large`, ...inner.map(String)], message))
      return holder
    }
    if (parsedReference === undefined) return fault(error.issues[0]!.message, error.issues[0]!.path)
    if (holder[field] !== undefined) return fault(`give either ${field} or large`)
    if (names.has(parsedReference.upload)) return fault('each value needs its own upload')
    names.add(parsedReference.upload)
    return { ...others, [field]: new Uploaded(parsedReference) }
  })
  if (faults.length > 0 || names.size === 0) return faults[0] ?? null
  const parsed = schema.safeParse(replaced)
  return parsed.success && isMap(parsed.data) ? { success: true, data: { ...parsed.data, hasUploads: true } } : parsed
}
