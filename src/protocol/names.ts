/** Checks the names of users and channels, and the ids and texts of requests. */
import { quote, type Refusal, refuse } from './errors.ts'
import { LIMITS } from './limits.ts'

/** How the cluster's own topics begin. ZeroMQ subscribes by prefix, so no name may begin like this. */
export const RESERVED_PREFIXES = ['replica', 'servers'] as const

/** The file of password hashes. It is replicated like a public file, but never exported or served. */
export const PASSWORDS_LOG = 'passwords'
/** The public file of direct messages. */
export const MESSAGES_LOG = 'messages'
/** The service that writes the password hashes. */
export const STORE_HASH = '(store hash)'
/** Whether only a server may call a service. No list of services shows it. */
export const isInternal = (service: string): boolean => service.startsWith('(')

// Control characters, and the separators and overrides that could make a name look like another name or another line.
const FORBIDDEN = /[\p{Cc}\u2028\u2029\u200e\u200f\u202a-\u202e\u2066-\u2069]/u

/**
 * Checks a name.
 * @param name what was received
 * @param field the name of its field, for the message
 * @returns null if the name is valid, otherwise the refusal
 */
export function checkName(name: unknown, field: string): Refusal | null {
  if (typeof name !== 'string')
    return refuse('bad_request', `${field} must be text of 1 to ${LIMITS.nameLength} characters, got ${quote(name)}`)
  if (name.length === 0 || name.length > LIMITS.nameLength)
    return refuse('bad_request', `${field} must have 1 to ${LIMITS.nameLength} characters, got ${name.length}`)
  const plain = isPlain(name)
  if (!plain && !name.isWellFormed())
    return refuse('bad_request', `${field} is not well-formed Unicode: ${quote(name)}`)
  if (!plain && FORBIDDEN.test(name)) return refuse('bad_request', `${field} has a control character: ${quote(name)}`)
  for (const prefix of RESERVED_PREFIXES) {
    if (name.startsWith(prefix))
      return refuse('reserved_name', `${field} must not begin with ${quote(prefix)}: ${quote(name)}`)
  }
  return null
}

/**
 * Whether a text may name a public file (`<name>.jsonl`). No such name leads to another folder or to a journal file.
 */
export const isLogName = (name: unknown): name is string => typeof name === 'string' && /^[a-z_]{1,64}$/.test(name)

/**
 * Whether a text is printable ASCII, like nearly all names and ids. This is far cheaper to check than all of Unicode.
 */
function isPlain(text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i)
    if (unit < 0x20 || unit > 0x7e) return false
  }
  return true
}

/** Checks an idempotency key: 1 to 64 printable characters. */
export function checkId(id: unknown): Refusal | null {
  const fits = typeof id === 'string' && id.length > 0 && id.length <= LIMITS.idLength
  if (fits && (isPlain(id) || (id.isWellFormed() && !FORBIDDEN.test(id)))) return null
  return refuse('bad_request', `id must be text of 1 to ${LIMITS.idLength} printable characters, got ${quote(id)}`)
}

/** Checks a message text: well-formed and at most 64 KiB of UTF-8. */
export function checkText(text: unknown, field: string): Refusal | null {
  if (typeof text !== 'string') return refuse('bad_request', `${field} must be text, got ${quote(text)}`)
  if (!text.isWellFormed()) return refuse('bad_request', `${field} is not well-formed Unicode`)
  // A code unit has at most three bytes in UTF-8, so most texts need no exact count.
  if (text.length * 3 > LIMITS.messageBytes && Buffer.byteLength(text) > LIMITS.messageBytes)
    return refuse(
      'too_large',
      `${field} must have at most ${LIMITS.messageBytes} bytes, got ${Buffer.byteLength(text)}`,
    )
  return null
}
