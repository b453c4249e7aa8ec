/** K8: searches all bytes of a disk for what was erased. Every text of a run is unique, and so is every guest's name. */
import { type Disk, journalBytes, storedBytes } from '../cluster/disk.ts'
import { countFault, type World } from '../world.ts'
import type { Entry, Erased } from './history.ts'
import { isByUser, names } from './subjects.ts'

const TEXT = /"(?:message|payload|preview|note|about)":"([\w.-]+)/g

const textsIn = (bytes: Buffer): string[] => Array.from(bytes.toString('latin1').matchAll(TEXT), (match) => match[1]!)

/** Erasing a repeat leaves the message, so only lines that had an effect count. */
export const textsOf = (erased: readonly Entry[]): string[] =>
  erased.flatMap(({ line, bytes }) => (line.skipped === null ? textsIn(bytes) : []))

function nameOf({ subject }: Erased): string | null {
  if (subject.kind === 'message') return null
  if (subject.kind === 'schedule') return subject.schedule
  return subject.kind === 'user' ? subject.user : subject.kind === 'key' ? subject.key : subject.channel
}

export type Past = { entries: readonly Entry[]; erasures: readonly Erased[] }

/** @returns a description of a trace of the erasures that compactions up to this one have removed, or null */
export function findTrace(world: World, { entries, erasures }: Past, disk: Disk, cut: number): string | null {
  const removed = erasures.filter(({ removedBy }) => removedBy > 0 && removedBy <= cut)
  if (removed.length === 0) return null
  const texts = new Map(removed.flatMap((erasure) => erasure.texts.map((text) => [text, erasure])))
  const stored = storedBytes(disk)
  const others = Object.entries({ 'a journal file': journalBytes(disk), 'a damaged-* folder': disk.aside })
  for (const [path, bytes] of [...stored, ...others.flatMap(([path, all]) => all.map((one) => [path, one] as const))])
    for (const text of textsIn(bytes))
      if (texts.has(text)) return `${path} has the text ${text} of erasure ${texts.get(text)!.n}`

  // A name is free after its compaction, so it is no trace if it was used again. A journal may have a use that was
  // never ordered.
  for (const erasure of removed) {
    const { n, subject, upTo } = erasure
    const name = nameOf(erasure)
    if (name === null) continue
    countFault(world, 'name searched for')
    const found = stored.find(([, bytes]) => bytes.includes(name))
    const mayStay = (entry: Entry): boolean => {
      const { line } = entry
      return (
        line.n > upTo ||
        (line.body.op === 'erase'
          ? line.n !== n
          : (subject.kind === 'key' || isByUser(erasure)) && !names(subject, entry))
      )
    }
    if (found !== undefined && !entries.some((entry) => mayStay(entry) && entry.bytes.includes(name)))
      return `${found[0]} has the name ${name} of erasure ${n}`
  }
  return null
}
