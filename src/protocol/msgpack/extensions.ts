/**
 * The MessagePack extensions that libraries put into requests without being asked: JavaScript's `undefined`, and dates
 * in a form of their own. Neither has a meaning here, so they become nil before the request is decoded.
 */
import { FIXED, WIDTH } from './scan.ts'

const NIL = 0xc0
const TIMESTAMP_KEY = Buffer.from('timestamp')
/** A date counts in this field. As nil, it would let a job run at once. */
const DUE_KEY = Buffer.from('due')
const FIXEXT_1 = 0xd4
/** The extension types that count as nil elsewhere: `undefined` of msgpackr and notepack, and msgpack-lite's Date. */
const MEANINGLESS = [0x00, 0x0d]

/**
 * A copy of a document in which these extensions are nil, and so is every extension that follows the text `timestamp`.
 * The copy is not checked: from a value that is incomplete, the bytes stay as they are.
 */
export function withoutMeaningless(bytes: Uint8Array): Buffer {
  const source = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const out = Buffer.allocUnsafe(source.length)
  let written = 0
  let copied = 0
  let isTimestamp = false
  let isDue = false
  for (let at = 0; at < source.length; ) {
    const type = source[at]!
    const content = at + 1 + (WIDTH[type - 0xc0] ?? 0)
    if (content > source.length) break
    const end = content + contentBytes(source, at, content)
    if (end > source.length) break
    const isDate = isDue && type !== FIXEXT_1
    if (isExtension(type) && !isDate && (isTimestamp || MEANINGLESS.includes(source[content]!))) {
      written += source.copy(out, written, copied, at)
      out[written++] = NIL
      copied = end
    }
    isTimestamp = end - content === TIMESTAMP_KEY.length && TIMESTAMP_KEY.compare(source, content, end) === 0
    isDue = end - content === DUE_KEY.length && DUE_KEY.compare(source, content, end) === 0
    at = end
  }
  return out.subarray(0, written + source.copy(out, written, copied))
}

const isExtension = (type: number): boolean => (type >= 0xc7 && type <= 0xc9) || (type >= 0xd4 && type <= 0xd8)

/** The size of a value after its type and length. The elements of a map or an array are values of their own. */
function contentBytes(source: Buffer, at: number, content: number): number {
  const type = source[at]!
  if (type < 0xa0 || type >= 0xdc) return 0
  if (type < 0xc0) return type & 0x1f
  if (content === at + 1) return Math.max(0, FIXED[type - 0xc0]!)
  return source.readUIntBE(at + 1, content - at - 1) + Number(isExtension(type))
}
