/** Reads the reason of a refusal. This is the only place that may look at the words of a description. */
import type { Reason } from './errors.ts'

/**
 * What the releases that send no reason say. The table is frozen: a new refusal gets its reason where it is made. Those
 * releases' clients match the same sentences, so the processes must go on sending them.
 */
const RELEASED: readonly (readonly [code: string, sentence: RegExp, Reason])[] = [
  ['unavailable', /^no worker for /, 'no_worker'],
  ['unavailable', /^a worker of \S+ has the call, but /, 'call_running'],
  ['unavailable', /^back end "(?!servers")/, 'worker_silent'],
  ['unavailable', /^too many (?!events)|^all workers of /, 'overloaded'],
  ['unavailable', /^the disk of this server is full/, 'disk_full'],
  ['unavailable', / \(not certain\); try again$/, 'uncertain'],
  ['not_found', /; queue\.set makes one$/, 'unknown_queue'],
  ['not_found', /^there is no channel /, 'unknown_channel'],
  ['not_found', /^there is no user /, 'unknown_user'],
  ['bad_request', /; with files_only \(--files-only\), /, 'needs_files_only'],
  ['unauthorised', /^wrong password for /, 'wrong_password'],
  ['unauthorised', /, so only an operator can erase /, 'operator_only'],
  ['http_403', /add the name to HTTP_HOSTS$/, 'unknown_host'],
]

/** A reason that a later release has added is returned too, so that a gateway passes it on. */
export function readReason({ code, description, reason }: Readonly<Record<string, unknown>>): Reason | undefined {
  if (typeof reason === 'string') return reason as Reason
  if (typeof description !== 'string') return undefined
  return RELEASED.find(([its, sentence]) => its === code && sentence.test(description))?.[2]
}
