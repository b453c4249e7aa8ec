/** Decodes JSON bodies, whether they come over ZeroMQ, HTTP or AMQP. JSON between programs is UTF-8 (RFC 8259, section 8.1). */
import { isUtf8 } from 'node:buffer'

/** Why a body is not text: it is UTF-16, or a line of it, counted from 1, has bytes of another encoding. */
export type NotUtf8 = { cause: 'utf-16' } | { cause: 'bytes'; line: number }

const NEWLINE = 0x0a
/** It drops a byte order mark. */
const decoder = new TextDecoder('utf-8', { fatal: true })

/** Never replaces a byte. @returns the text, or why there is none */
export function decodeBody(body: Uint8Array): string | NotUtf8 {
  if (isUtf16(body)) return { cause: 'utf-16' }
  try {
    return decoder.decode(body)
  } catch {
    return { cause: 'bytes', line: firstWrongLine(body) }
  }
}

/** The same check, which makes no text of a valid body. @internal */
export const whyNotUtf8 = (body: Uint8Array): NotUtf8 | null => (isUtf8(body) ? null : (decodeBody(body) as NotUtf8))

export const describeNotUtf8 = (why: NotUtf8): string =>
  why.cause === 'utf-16'
    ? 'the body is UTF-16; send it as UTF-8'
    : `line ${why.line} of the body is not UTF-8; it may be Latin-1 or Windows-1252, so send it as UTF-8`

/** JSON can spell half of a surrogate pair, which MessagePack's encoder would silently replace. */
export function isWellFormed(value: unknown): boolean {
  if (typeof value === 'string') return value.isWellFormed()
  if (typeof value !== 'object' || value === null) return true
  if (Array.isArray(value)) return value.every(isWellFormed)
  return Object.entries(value).every(([name, inner]) => name.isWellFormed() && isWellFormed(inner))
}

/** JSON begins with an ASCII character. So in UTF-16 it begins with a byte order mark, or one of its first two bytes is 0. */
function isUtf16(body: Uint8Array): boolean {
  if (body.length < 2) return false
  const unit = (body[0]! << 8) | body[1]!
  return unit === 0xfffe || unit === 0xfeff || (body[0] === 0) !== (body[1] === 0)
}

/** A decoder that replaces wrong bytes gives the same bytes back up to the first of them. */
function firstWrongLine(body: Uint8Array): number {
  const replaced = new TextEncoder().encode(new TextDecoder('utf-8', { ignoreBOM: true }).decode(body))
  let line = 1
  for (let at = 0; at < body.length && body[at] === replaced[at]; at++) if (body[at] === NEWLINE) line++
  return line
}
