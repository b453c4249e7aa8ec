/** K8: searches all bytes of a disk for what was erased. Every text of a run is unique, and so is every guest's name. */
import { type Disk, journalBytes, storedBytes } from '../cluster/disk.ts'
import { countFault, type World } from '../world.ts'
import type { Entry, Erased } from './history.ts'
import { linesOf, names } from './subjects.ts'

const TEXT = /"(?:message|payload|note|about)":"([\w.-]+)/g

const textsIn = (bytes: Buffer): string[] => Array.from(bytes.toString('latin1').matchAll(TEXT), (match) => match[1]!)

function nameOf({ subject }: Erased): string | null {
  if (subject.kind === 'message') return null
  return subject.kind === 'user' ? subject.user : subject.kind === 'key' ? subject.key : subject.channel
}

export type Past = { entries: readonly Entry[]; erasures: readonly Erased[] }

/** @returns a description of a trace of the erasures that cuts up to this one have removed, or null */
export function findTrace(world: World, { entries, erasures }: Past, disk: Disk, cut: number): string | null {
  const removed = erasures.filter(({ removedBy }) => removedBy > 0 && removedBy <= cut)
  if (removed.length === 0) return null
  const texts = new Map<string, Erased>()
  // Erasing a repeat leaves the message.
  for (const erasure of removed)
    for (const { bytes, line } of linesOf(erasure, entries).named)
      if (line.skipped === null) for (const text of textsIn(bytes)) texts.set(text, erasure)
  const stored = storedBytes(disk)
  const others = Object.entries({ 'a journal file': journalBytes(disk), 'a damaged-* folder': disk.aside })
  for (const [path, bytes] of [...stored, ...others.flatMap(([path, all]) => all.map((one) => [path, one] as const))])
    for (const text of textsIn(bytes))
      if (texts.has(text)) return `${path} has the text ${text} of erasure ${texts.get(text)!.n}`

  // A name is free after its cut, so it is no trace if it was used again. A journal may have a use that was never ordered.
  for (const erasure of removed) {
    const name = nameOf(erasure)
    if (name === null) continue
    if (
      entries.some(
        (entry) => erasure.subject.kind === 'key' && entry.line.body.key === name && !names(erasure.subject, entry),
      )
    )
      continue
    const uses = ({ line, bytes }: Entry): boolean =>
      (line.n > erasure.upTo || (line.body.op === 'erase' && line.n !== erasure.n)) && bytes.includes(name)
    if (entries.some(uses)) continue
    countFault(world, 'name searched for')
    const found = stored.find(([, bytes]) => bytes.includes(name))
    if (found !== undefined) return `${found[0]} has the name ${name} of erasure ${erasure.n}`
  }
  return null
}
