/**
 * The MessagePack extensions that libraries put into requests without being asked: JavaScript's `undefined`, and dates
 * in a form of their own. Neither has a meaning here, so they become nil before the request is decoded.
 */
import { asBuffer, contentAt, endOfValue, FIXEXT1, isArrayType, isExtension, isMapType, isText, NIL } from './values.ts'

/** The extension types that count as nil elsewhere: `undefined` of msgpackr and notepack, and msgpack-lite's Date. */
const MEANINGLESS = [0x00, 0x0d]

/**
 * A copy of a document in which these extensions are nil, and so is every extension that follows the text `timestamp`.
 * The copy is not checked: from a value that is incomplete, the bytes stay as they are.
 */
export function withoutMeaningless(bytes: Uint8Array): Buffer {
  const source = asBuffer(bytes)
  const out = Buffer.allocUnsafe(source.length)
  let written = 0
  let copied = 0
  let isTimestamp = false
  let isDue = false
  for (let at = 0; at < source.length;) {
    const type = source[at]!
    const content = contentAt(source, at)
    // The elements of a map or an array are looked at one by one.
    const end = isMapType(type) || isArrayType(type) ? content : endOfValue(source, at)
    if (end === -1) break
    // A date counts in the field `due`. As nil, it would let a job run at once.
    const isDate = isDue && type !== FIXEXT1
    if (isExtension(type) && !isDate && (isTimestamp || MEANINGLESS.includes(source[content]!))) {
      written += source.copy(out, written, copied, at)
      out[written++] = NIL
      copied = end
    }
    isTimestamp = isText(source, content, end, 'timestamp')
    isDue = isText(source, content, end, 'due')
    at = end
  }
  return out.subarray(0, written + source.copy(out, written, copied))
}
