/** Which lines an erasure names by their own fields. A build also removes repeats, and what tells of erased jobs. */
import type { Data } from './envelope.ts'
import { PASSWORDS_LOG } from './names.ts'
import type { Erasure, Own, Storage, Subject } from './storage.ts'

/** The files in which a position can be erased as a message. */
export const MESSAGE_LOGS: readonly string[] = ['publications', 'messages', 'skipped']

const ACCOUNT_LOGS: readonly string[] = ['logins', PASSWORDS_LOG]

/**
 * @param log for a line of `skipped`, the file that it was meant for
 * @returns the erasure that names a line of one of Compasso's own files, if any. Those of operators come first.
 */
export type Matcher = (file: string, n: number, fields: Data, log?: string) => Erasure | undefined

export const reaches = ({ upTo }: Erasure, n: number): boolean => upTo === 0 || n <= upTo

function nameOf(subject: Subject): unknown {
  if (subject.kind === 'message') return subject.message
  if (subject.kind === 'user') return subject.user
  return subject.kind === 'key' ? `${subject.channel}\n${subject.key}` : subject.channel
}

const ownOf = ({ subject }: Erasure): Own | undefined => (subject?.kind === 'user' ? subject.own : undefined)

/** K13: whether a line by the user was written with the password. */
function isOwn(erasure: Erasure, log: string, n: number): boolean {
  const { from, since } = ownOf(erasure)!
  return reaches(erasure, n) && (ACCOUNT_LOGS.includes(log) ? n >= from : n > since)
}

export function createMatcher(erasures: readonly Erasure[]): Matcher {
  const byKind = { message: new Map(), key: new Map(), channel: new Map(), user: new Map(), own: new Map() } as Record<
    Subject['kind'] | 'own',
    Map<unknown, Erasure[]>
  >
  for (const erasure of erasures) {
    if (erasure.subject === null) continue
    const [names, name] = [byKind[ownOf(erasure) ? 'own' : erasure.subject.kind], nameOf(erasure.subject)]
    names.set(name, [...(names.get(name) ?? []), erasure])
  }
  const find = (kind: Subject['kind'], name: unknown, n: number): Erasure | undefined =>
    byKind[kind].get(name)?.find((erasure) => reaches(erasure, n))
  return (file, n, { user, src, dst, channel, key }, log = file) =>
    (MESSAGE_LOGS.includes(file) ? find('message', n, n) : undefined) ??
    (typeof key === 'string' ? find('key', `${channel}\n${key}`, n) : undefined) ??
    find('channel', channel, n) ??
    find('user', user, n) ??
    find('user', src, n) ??
    find('user', dst, n) ??
    byKind.own.get(user ?? src)?.find((erasure) => isOwn(erasure, log, n))
}

/**
 * A direct message to a user who erases the account is its sender's line, and stays. It is *withheld* from all but the
 * sender, because anybody may take the name next.
 */
export function withholds(erasure: Erasure, n: number, dst: unknown): boolean {
  const own = ownOf(erasure)
  return own !== undefined && nameOf(erasure.subject!) === dst && n > own.from && reaches(erasure, n)
}

/** K8: what reads of this server's files must leave out; null if nothing. */
export function hiddenBy({ open, lingering }: Storage): Matcher | null {
  return open.length + lingering.length === 0 ? null : createMatcher([...open, ...lingering])
}

/** Whether an event with this body would be erased at once, because its subject's erasure awaits a compaction. */
export function isClosed({ open }: Storage, body: Data): boolean {
  return open.some(({ subject, upTo }) => {
    if (subject === null || upTo !== 0 || subject.kind === 'message') return false
    if (subject.kind === 'user') return [body.user, body.src, body.dst].includes(subject.user)
    return body.channel === subject.channel && (subject.kind === 'channel' || body.key === subject.key)
  })
}
