/**
 * The list of keys as one process knows it: the files of its host, and what other hosts have told it (exchange.ts).
 * Lists that are merged in any order end up equal, so a key can be changed or removed without a majority.
 *
 * - Y1: a removal is final. No file and no other host brings the key back. It holds for both a key and its retired
 *   form, because a host may have missed either the removal or the retirement.
 * - Y2: a key never returns to a lower version.
 * - Y3: a change takes effect when it is known, also if it cannot be stored. The files then grant no more than it does.
 * - Y4: a key whose file is deleted or damaged stops working in this process, and is not passed on. That is no removal,
 *   because a lost folder must not destroy the keys of the cluster. The process does not take the same version again,
 *   because an operator may have deleted the file on purpose.
 * - Y5: if neither of two changes knew of the other, the key keeps only the rights that both give. No clock decides.
 * - R6: beside its retired form, a key counts as lost. So a host that was not retired brings no key back.
 */
import { existsSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import {
  type ClientKey,
  type Entry,
  isRemoved,
  type KeyFiles,
  listFiles,
  readEntry,
  storeOrWithdraw,
} from './client-keys.ts'
import { clusterKeyFile } from './cluster-key.ts'
import { mergeEntries, versionOf } from './merging.ts'
import { asRetired, isRetired } from './retired.ts'

export type KeyChange = 'added' | 'changed' | 'removed'

type Known = {
  entry: Entry
  /** Whether the files have the entry, are behind it, or have lost it (Y4). */
  files: 'same' | 'behind' | 'lost'
  /** The number of its last change in this process. */
  change: number
}

const keyOf = (known: Known | undefined): ClientKey | null =>
  known === undefined || known.files === 'lost' || isRemoved(known.entry) ? null : known.entry

/** Whether somebody may have edited the file: a command changes `version` or `seen`. */
const isSameChange = (one: Entry, other: Entry): boolean =>
  versionOf(one) === versionOf(other) && (isRemoved(one) || isRemoved(other) || isDeepStrictEqual(one.seen, other.seen))

export class KeyList {
  readonly #directory: string | null
  /** By public key, in the order of their last changes. */
  readonly #known = new Map<string, Known>()
  /** From a public key to that of its retired form, and back. */
  readonly #otherForms = new Map<string, string>()
  #marks = new Map<string, KeyFiles>()
  #changes = 0
  /** The entries whose last attempt at storing has failed. */
  readonly #failed = new WeakSet<Entry>()
  readonly #listeners: ((key: ClientKey, change: KeyChange) => void)[] = []
  readonly #entryListeners: ((entry: Entry) => void)[] = []

  /**
   * @param directory null for a list that is only in memory
   * @throws if a folder exists but cannot be read
   */
  constructor(directory: string | null) {
    this.#directory = directory
    if (directory !== null) this.#compare(listFiles(directory))
  }

  /** Also finds a key that was added on this host just now. A change gives a new object. */
  find(publicKey: Buffer): ClientKey | null {
    const hex = publicKey.toString('hex')
    const known = this.#known.get(hex)
    if (known === undefined || known.files === 'lost') this.#read(hex)
    return keyOf(this.#known.get(hex))
  }

  /** Also for a key that was removed. */
  nameOf(publicKey: Buffer): string | undefined {
    return this.#known.get(publicKey.toString('hex'))?.entry.name
  }

  isRemoved(publicKey: Buffer): boolean {
    const known = this.#known.get(publicKey.toString('hex'))
    return known !== undefined && isRemoved(known.entry)
  }

  /** The keys that may connect, sorted by name. */
  get keys(): ClientKey[] {
    return [...this.#known.values()].flatMap((known) => keyOf(known) ?? []).sort((a, b) => a.name.localeCompare(b.name))
  }

  get size(): number {
    return [...this.#known.values()].filter(keyOf).length
  }

  onChange(listener: (key: ClientKey, change: KeyChange) => void): void {
    this.#listeners.push(listener)
  }

  /** Tells of changes to the cluster's list. Unlike `onChange`, it does not take a lost file (Y4) for a removal. */
  onEntry(listener: (entry: Entry) => void): void {
    this.#entryListeners.push(listener)
  }

  /** Reads the files that have changed. */
  review(): void {
    if (this.#directory === null) return
    let marks = new Map<string, KeyFiles>()
    try {
      marks = listFiles(this.#directory)
    } catch (error) {
      // A flood of connections can use up the file descriptors. That must not disconnect those who have a key.
      if (['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code!)) return
    }
    this.#compare(marks)
  }

  /** Takes what is new in an entry of another process. */
  merge(entry: Entry): void {
    const hex = entry.publicKey.toString('hex')
    const known = this.#known.get(hex)
    const merged = known === undefined ? entry : mergeEntries(known.entry, entry)
    if (!isDeepStrictEqual(merged, known?.entry)) this.#set(hex, merged, 'behind')
  }

  /** The entries that have changed after the change with this number, in that order. */
  *after(change: number): Generator<{ entry: Entry; change: number }> {
    if (change >= this.#changes) return
    for (const known of this.#known.values()) if (known.change > change && known.files !== 'lost') yield known
  }

  /**
   * Writes what the files lack, removals first, and last what has failed before.
   * @param limitMs after this time, the rest is left for the next call
   * @throws the first error of the file system, after the other entries have had their turn
   */
  store(limitMs = Number.POSITIVE_INFINITY): void {
    if (this.#directory === null) return
    const behind = [...this.#known].filter(([, { files }]) => files === 'behind')
    // Whoever has deleted the whole folder does not want it back.
    if (behind.length === 0 || !existsSync(clusterKeyFile(this.#directory))) return
    const turnOf = ({ entry }: Known): number => (this.#failed.has(entry) ? 2 : isRemoved(entry) ? 0 : 1)
    behind.sort(([, a], [, b]) => turnOf(a) - turnOf(b))
    const until = performance.now() + limitMs
    const errors: unknown[] = []
    for (const [hex] of behind) {
      // A command or another process of this host may have been first.
      this.#read(hex)
      const known = this.#known.get(hex)!
      try {
        if (known.files === 'behind') storeOrWithdraw(this.#directory, known.entry)
        known.files = 'same'
      } catch (error) {
        this.#failed.add(known.entry)
        errors.push(error)
      }
      if (performance.now() > until) break
    }
    if (errors.length > 0) throw errors[0]
  }

  /** @param marks as they were before the files are read, so that no later change is missed */
  #compare(marks: Map<string, KeyFiles>): void {
    const old = this.#marks
    this.#marks = marks
    for (const hex of new Set([...marks.keys(), ...this.#known.keys()])) {
      const isInDoubt = this.#known.get(hex)?.files !== (marks.has(hex) ? 'same' : 'lost')
      if (isInDoubt || !marks.has(hex) || marks.get(hex)!.mark !== old.get(hex)?.mark) this.#read(hex)
    }
  }

  #read(hex: string): void {
    if (this.#directory === null) return
    const known = this.#known.get(hex)
    const found = readEntry(this.#directory, Buffer.from(hex, 'hex'))
    if (found === null) {
      if (known?.files === 'same') this.#set(hex, known.entry, isRemoved(known.entry) ? 'behind' : 'lost')
      return
    }
    const fileCounts = known === undefined || (known.files !== 'behind' && isSameChange(known.entry, found))
    const merged = fileCounts ? found : mergeEntries(found, known.entry)
    if (!isDeepStrictEqual(merged, found)) this.#set(hex, merged, 'behind')
    else this.#set(hex, found, this.#marks.get(hex)?.isHalfRemoved ? 'behind' : 'same')
  }

  #set(hex: string, entry: Entry, files: Known['files']): void {
    if (!isRetired(entry) && !this.#otherForms.has(hex)) {
      const retired = asRetired(entry).publicKey.toString('hex')
      this.#otherForms.set(hex, retired).set(retired, hex)
    }
    const other = this.#known.get(this.#otherForms.get(hex) ?? '')?.entry
    const remove = ({ name, publicKey }: Entry): void =>
      this.#setOne(publicKey.toString('hex'), { name, publicKey, removed: true }, 'behind')
    if (other !== undefined && isRemoved(other) && !isRemoved(entry)) remove(entry)
    else this.#setOne(hex, entry, this.#hasRetiredForm(entry) ? 'lost' : files)
    if (other !== undefined && this.#hasRetiredForm(other)) this.#setOne(other.publicKey.toString('hex'), other, 'lost')
    if (other !== undefined && isRemoved(entry) && !isRemoved(other)) remove(other)
  }

  #hasRetiredForm(entry: Entry): boolean {
    if (isRemoved(entry) || isRetired(entry)) return false
    return keyOf(this.#known.get(this.#otherForms.get(entry.publicKey.toString('hex'))!)) !== null
  }

  #setOne(hex: string, entry: Entry, files: Known['files']): void {
    const known = this.#known.get(hex)
    if (
      known !== undefined &&
      isDeepStrictEqual(known.entry, entry) &&
      (known.files === 'lost') === (files === 'lost')
    ) {
      known.files = files
      return
    }
    const next = { entry, files, change: ++this.#changes }
    this.#known.delete(hex)
    this.#known.set(hex, next)
    for (const listener of this.#entryListeners) listener(entry)
    const [before, now] = [keyOf(known), keyOf(next)]
    if (before === null && now === null) return
    const change = now === null ? 'removed' : before === null ? 'added' : 'changed'
    for (const listener of this.#listeners) listener(now ?? before!, change)
  }
}
