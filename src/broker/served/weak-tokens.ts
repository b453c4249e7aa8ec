/**
 * Replaces a caller's token by the weak one on its way to a worker, by name or behind BROKER_ROUTES. Both have the same
 * length, so every other byte of the request stays as it was sent.
 */
import { weaken } from '../../platform/keys/tokens.ts'
import { entriesOf, isArray, partsOf } from '../../protocol/msgpack/entries.ts'
import { contentAt, isBytesType, isTextType } from '../../protocol/msgpack/values.ts'

const TOKEN = 'token'

/** A key may be repeated, and a worker can read all of its values. */
const valuesOf = (map: Buffer, name: string): Buffer[] =>
  entriesOf(map).flatMap((entry) => (entry.name === name ? [entry.value] : []))

/** Overwrites the field `token` in the valid data of a request. */
export function weakenTokenIn(data: Buffer): void {
  if (!data.includes(TOKEN)) return
  for (const value of valuesOf(data, TOKEN)) {
    if (!isTextType(value[0]!) && !isBytesType(value[0]!)) continue
    const content = value.subarray(contentAt(value, 0))
    // Latin-1 gives back the same bytes, whatever they are.
    content.write(weaken(content.toString('latin1')), 'latin1')
  }
}

/** @param body a valid envelope or batch, which is not changed */
export function bodyWithWeakTokens(body: Buffer): Buffer {
  if (!body.includes(TOKEN)) return body
  const copy = Buffer.from(body)
  for (const envelope of isArray(copy) ? partsOf(copy) : [copy])
    for (const data of valuesOf(envelope, 'data')) weakenTokenIn(data)
  return copy
}
