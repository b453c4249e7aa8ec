/** Damages files of a stopped server, as faulty disks and people do. */
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The files that can be damaged. */
export const TARGETS = ['journal', 'public', 'server.json'] as const
/** The kinds of damage. */
export const WAYS = ['flipped bit', 'zeroed sector', 'cut off', 'missing'] as const
export type Target = (typeof TARGETS)[number] | 'ref_servers.json' | `archive/${string}`
export type Way = (typeof WAYS)[number]

const SECTOR = 512

/**
 * Damages one file in a directory, at a random place.
 * @param next numbers in [0, 1)
 * @returns a description for people; null if there is no such file, or nothing in it yet
 */
export function damage(directory: string, target: Target, way: Way, next: () => number): string | null {
  const name = fileFor(directory, target)
  if (name === null) return null
  const path = join(directory, name)
  const bytes = readFileSync(path)
  // After its last group, a journal contains only empty lines or data from an earlier use, where changes are no damage.
  const length = target === 'journal' ? written(bytes, name) : bytes.length
  if (length === 0) return null
  const at = Math.floor(next() * length)
  if (way === 'missing') rmSync(path)
  else if (way === 'cut off') truncateSync(path, at)
  else {
    if (way === 'flipped bit') bytes[at]! ^= 1 << Math.floor(next() * 8)
    else bytes.fill(0, at - (at % SECTOR), Math.min(length, at - (at % SECTOR) + SECTOR))
    writeFileSync(path, bytes)
  }
  return `${name}: ${way}${way === 'missing' ? '' : ` at byte ${at} of ${length}`}`
}

/** The newest journal file, or the largest public file. */
function fileFor(directory: string, target: Target): string | null {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  if (target !== 'journal' && target !== 'public')
    return [`private/${target}`, target].find((name) => names.includes(name)) ?? null
  const isJournal = (name: string): boolean => /^private\/journal-\d+\.wal$/.test(name)
  const candidates = names.filter((name) => (target === 'journal' ? isJournal(name) : isPublic(name)))
  const size = (name: string): number => statSync(join(directory, name)).size
  const newest = (name: string): number => Number(/\d+/.exec(name)![0])
  const weight = target === 'journal' ? newest : size
  return candidates.sort((a, b) => weight(b) - weight(a))[0] ?? null
}

const isPublic = (name: string): boolean => /^\w+\.jsonl$/.test(name)

/** The length up to the end of this segment's last commit line. */
function written(bytes: Buffer, name: string): number {
  const segment = /\d+/.exec(name)![0]
  const last = [
    ...bytes.toString('latin1').matchAll(new RegExp(`\\{"commit":\\d+,"segment":${segment},[^\\n]*\\n`, 'g')),
  ].at(-1)
  return last === undefined ? 0 : last.index + last[0].length
}
