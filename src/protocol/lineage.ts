/**
 * A step's *lineage* lets the erasure of any ancestor find the step's line, even after the ancestor's own line has
 * expired. It is a text of words: `m` with the position of each ancestor, the oldest first, and `c`, `k`, `s` and `u`
 * with the hashes of their channels, keys, schedules and users.
 */
import { hashOf } from './hash.ts'
import type { Subject } from './storage.ts'

export const LINEAGE = /^m\d[0-9a-z ]*$/

const wordOf = (kind: 'c' | 'k' | 's' | 'u', name: string): string => kind + hashOf(name).toString(36)
const wordOfKey = (channel: string, hash: number): string => wordOf('k', `${channel}\n${hash}`)

/** The fields of a job's line that the state lacks. Its worker passes them from the take to `step:add`. */
export type Inherited = { [Field in 'user' | 'schedule' | 'lineage']?: string | null | undefined }

/** `key` is a hash, or 0. */
type Ancestor = Inherited & { n: number; channel: string; key: number }

/** The lineage of a job's steps. */
export function lineageBelow({ n, channel, key, user, schedule, lineage }: Ancestor): string {
  const own = [
    `m${n}`,
    wordOf('c', channel),
    key && wordOfKey(channel, key),
    user && wordOf('u', user),
    schedule && wordOf('s', schedule),
  ]
  return [...new Set([...wordsIn(lineage), ...own])].filter(Boolean).join(' ')
}

export const wordsIn = (lineage: unknown): string[] => (typeof lineage === 'string' ? lineage.split(' ') : [])

/** The position of the oldest ancestor, which is the only one that can have a user. */
export const rootIn = (words: readonly string[]): number => Number(words[0]!.slice(1))

/** Only the oldest ancestor can be a schedule's job, so its channel is that of the schedule. */
export const isRootOn = (words: readonly string[], channel: string): boolean => words[1] === wordOf('c', channel)

export const userHashesIn = (lineage: unknown): number[] =>
  wordsIn(lineage).flatMap((word) => (/^u[0-9a-z]{1,11}$/.test(word) ? Number.parseInt(word.slice(1), 36) : []))

export function wordOfSubject(subject: Subject): string {
  if (subject.kind === 'message') return `m${subject.message}`
  if (subject.kind === 'key') return wordOfKey(subject.channel, hashOf(subject.key))
  if (subject.kind === 'user') return wordOf('u', subject.user)
  return subject.kind === 'channel' ? wordOf('c', subject.channel) : wordOf('s', subject.schedule)
}
