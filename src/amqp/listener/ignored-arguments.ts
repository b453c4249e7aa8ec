/**
 * A queue or an exchange keeps its arguments without an effect, so that the management API can show them.
 * Terraform compares what it reads with what it has declared, and deletes and declares again whatever differs.
 */
import { checkJson } from '../../protocol/json-values.ts'
import { ignoredIn } from './unknown-arguments.ts'
import type { Arguments } from './wire/methods.ts'

/** More is not kept, so that these arguments never make a route too large. */
const MOST_KEPT = { bytes: 2048, depth: 4 }

export type Ignored = { ignored?: Arguments }

export function keepIgnored(subject: 'queue' | 'exchange', given: Arguments, type?: string): Ignored {
  const names = ignoredIn(subject, given, type)
  if (names.length === 0) return {}
  // The cluster refuses a route with the name __proto__ anywhere in it.
  const fits = (some: Arguments): boolean =>
    checkJson('arguments', some, MOST_KEPT) === null && !JSON.stringify(some).includes('"__proto__":')
  const ignored = Object.fromEntries(
    names.flatMap((name) => (fits({ [name]: given[name] }) ? [[name, given[name]]] : [])),
  )
  return Object.keys(ignored).length > 0 && fits(ignored) ? { ignored } : {}
}
