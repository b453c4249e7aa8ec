/**
 * Discards: writes at the end of a journal that a start could not read, and has left out. A crash has torn them before
 * they were confirmed, or damage has destroyed them afterwards. N9 to N12 in salvage/README.md are the rules.
 */
import { escapeJson } from './escape.ts'

/** What can be read of discarded writes. No checksum proves it. */
export type DiscardedWrites = {
  /** The queues and channels that they name. */
  names: string[]
  /** The logs that they were for. */
  logs: string[]
}

export type Discard = DiscardedWrites & {
  /** When the start has found it, in ms since 1970. */
  time: number
  /** The first position that the writes can have had. */
  first: number
  /**
   * The position of the last one that can be read. Null if none can, or if other servers have taken part in the order.
   */
  last: number | null
  /** Whether no other server can have them. */
  isAlone: boolean
  /** Set if a single server's public file had a line of them, which proves that its journal had them whole. */
  wasStored?: true
  /** The folder that has their bytes. */
  folder: string
}

const DESCRIBED_NAMES = 20

/** Such as `lines of publications.jsonl for the queues or channels "mail"`. */
export function describeWrites({ names, logs }: DiscardedWrites, maxNames = DESCRIBED_NAMES): string {
  const files = logs.length === 0 ? '' : ` of ${logs.map((log) => `${log}.jsonl`).join(', ')}`
  const shown = names.slice(0, maxNames).map((name) => escapeJson(JSON.stringify(name)))
  if (names.length > maxNames) shown.push(`and ${names.length - maxNames} more`)
  return `lines${files} ${names.length === 0 ? 'in which no queue can be read' : `for the queues or channels ${shown.join(', ')}`}`
}

export function describeDiscard(discard: Discard, maxNames = DESCRIBED_NAMES): string {
  const { first, last, isAlone, wasStored, folder } = discard
  const positions = last === null ? `from ${first} on` : `from ${first} to at least ${last}`
  return (
    `a start has discarded the journal's unreadable last write: ${describeWrites(discard, maxNames)}, at positions ${positions}. ` +
    (wasStored
      ? 'They had been stored, and are lost: the disk has reverted them, or the folder is a copy of a running node. '
      : `They were either never confirmed, as is usual after a crash, or are lost${isAlone ? '' : ' unless another server has them'}. `) +
    `Later writes get these positions again. The bytes are in ${folder}`
  )
}
