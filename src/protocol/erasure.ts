/**
 * Which lines an erasure names by their own fields, as their logs declare them (logs.ts). compaction/erasing.ts adds
 * the lines that depend on these.
 */

import type { Data } from './envelope.ts'
import { isRootOn, rootIn, wordOfSubject, wordsIn } from './lineage.ts'
import { type LogCatalog, type Named, namedIn } from './logs.ts'
import type { Erasure, Own, Storage, Subject } from './storage.ts'

/** @returns the erasure that names a line of one of Compasso's own files, if any. Those of operators come first. */
export type Matcher = (file: string, n: number, named: Named) => Erasure | undefined

export const reaches = ({ upTo }: Erasure, n: number): boolean => upTo === 0 || n <= upTo

function nameOf(subject: Subject): unknown {
  if (subject.kind === 'message') return subject.message
  if (subject.kind === 'user') return subject.user
  if (subject.kind === 'schedule')
    return subject.channel === undefined ? subject.schedule : `${subject.channel}\n${subject.schedule}`
  return subject.kind === 'key' ? `${subject.channel}\n${subject.key}` : subject.channel
}

const ownOf = ({ subject }: Erasure): Own | undefined => (subject?.kind === 'user' ? subject.own : undefined)

/** K13: whether a line by the user was written with the password. */
function isOwn(erasure: Erasure, { isAccount }: Named, n: number): boolean {
  const { from, since } = ownOf(erasure)!
  return reaches(erasure, n) && (isAccount ? n >= from : n > since)
}

/** Q32: finds the erasure of one of a step's ancestors. A program's `channel.delete` reaches no other channel (K13). */
function createAncestorMatcher(erasures: readonly Erasure[]): (n: number, lineage: unknown) => Erasure | undefined {
  const byWord = new Map<string, Erasure[]>()
  for (const erasure of erasures) {
    if (erasure.subject === null || (erasure.byUser && erasure.kind !== 'user')) continue
    const word = wordOfSubject(erasure.subject)
    byWord.set(word, [...(byWord.get(word) ?? []), erasure])
  }
  return (n, lineage) => {
    const words = wordsIn(lineage)
    const isOfNamesake = ({ subject }: Erasure): boolean =>
      subject?.kind === 'schedule' && subject.channel !== undefined && !isRootOn(words, subject.channel)
    const found = words.flatMap((word) => byWord.get(word) ?? []).filter((one) => reaches(one, n) && !isOfNamesake(one))
    return found.find((one) => !ownOf(one)) ?? found.find((one) => rootIn(words) > ownOf(one)!.since)
  }
}

export function createMatcher({ messageLogs }: LogCatalog, erasures: readonly Erasure[]): Matcher {
  const byKind = {
    message: new Map(),
    key: new Map(),
    channel: new Map(),
    schedule: new Map(),
    user: new Map(),
    own: new Map(),
  } as Record<Subject['kind'] | 'own', Map<unknown, Erasure[]>>
  for (const erasure of erasures) {
    if (erasure.subject === null) continue
    const [names, name] = [byKind[ownOf(erasure) ? 'own' : erasure.subject.kind], nameOf(erasure.subject)]
    names.set(name, [...(names.get(name) ?? []), erasure])
  }
  const find = (kind: Subject['kind'], name: unknown, n: number): Erasure | undefined =>
    byKind[kind].get(name)?.find((erasure) => reaches(erasure, n))
  const ofAncestor = createAncestorMatcher(erasures)
  return (file, n, named) =>
    (messageLogs.includes(file) ? find('message', n, n) : undefined) ??
    (typeof named.key === 'string' ? find('key', `${named.channel}\n${named.key}`, n) : undefined) ??
    find('channel', named.channel, n) ??
    find('schedule', named.schedule, n) ??
    (typeof named.schedule === 'string' ? find('schedule', `${named.channel}\n${named.schedule}`, n) : undefined) ??
    named.users.map((user) => find('user', user, n)).find((erasure) => erasure !== undefined) ??
    (named.lineage === undefined ? undefined : ofAncestor(n, named.lineage)) ??
    byKind.own.get(named.author)?.find((erasure) => isOwn(erasure, named, n))
}

/**
 * A direct message to a user who erases the account is its sender's line, and stays. It is *withheld* from all but the
 * sender, because anybody may take the name next.
 */
export function withholds(erasure: Erasure, n: number, dst: unknown): boolean {
  const own = ownOf(erasure)
  return own !== undefined && nameOf(erasure.subject!) === dst && n > own.from && reaches(erasure, n)
}

/** K8: which lines the reads of this server's files must leave out; null if none. */
export function hiddenBy(
  catalog: LogCatalog,
  { open, lingering }: Storage,
): ((file: string, n: number, fields: Data) => boolean) | null {
  if (open.length + lingering.length === 0) return null
  const matches = createMatcher(catalog, [...open, ...lingering])
  return (file, n, fields) => matches(file, n, namedIn(catalog.of(file), fields)) !== undefined
}
