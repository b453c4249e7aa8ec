/**
 * Records what the erasures that users have requested leave in the files, because a user may not remove lines that
 * others wrote (K13). The manifest keeps these lists, so that a later erasure by an operator finds those lines.
 */

import { withholds } from '../../protocol/erasure.ts'
import type { LogCatalog } from '../../protocol/logs.ts'
import type { Erasure } from '../../protocol/storage.ts'
import { type Erasing, userOf } from './erasing.ts'
import type { Line } from './file-access.ts'
import type { Manifest, Shared } from './manifest.ts'

/** A compaction with erasures reads all lines, so it makes these lists anew, without the lines that are gone. */
export class Leftovers {
  readonly #catalog: LogCatalog
  readonly #erasing: Erasing
  readonly #byUsers: readonly Erasure[]
  readonly #wasWithheld: ReadonlySet<number>
  readonly #kept: Map<number, number>
  /** By a user's hash, the last result that is left. By this line, an operator's erasure finds the user again. */
  readonly #lastResults = new Map<number, number>()
  readonly #withheld: number[] = []
  readonly #shared = { staying: [] as Shared[], going: [] as Shared[] }

  constructor(catalog: LogCatalog, erasing: Erasing, erasures: readonly Erasure[], previous: Manifest | null) {
    this.#catalog = catalog
    this.#erasing = erasing
    this.#byUsers = erasures.filter(({ byUser }) => byUser)
    this.#wasWithheld = new Set(previous?.withheld)
    this.#kept = new Map(this.#byUsers.map(({ n }) => [n, 0]))
  }

  note(file: string, line: Line, owner: string, isErased: boolean): void {
    const { n, fields } = line
    for (const shared of this.#erasing.sharedIn(line))
      this.#shared[!isErased && this.#erasing.staysIn(line, shared) ? 'staying' : 'going'].push(shared)
    if (isErased) return
    const spared = this.#byUsers.length === 0 ? [] : this.#erasing.sparedBy(file, line, owner)
    for (const erasure of spared) this.#kept.set(erasure, this.#kept.get(erasure)! + 1)
    if (line.log === this.#catalog.jobs.log)
      for (const byUser of this.#byUsers) if (spared.includes(byUser.n)) this.#lastResults.set(userOf(byUser), n)
    const { messages, mentions = [] } = this.#catalog.of(file)
    if (messages !== 'direct') return
    const isWithheld = (erasure: Erasure): boolean => mentions.some((name) => withholds(erasure, n, fields[name]))
    if (this.#wasWithheld.has(n) || (spared.length > 0 && this.#byUsers.some(isWithheld))) this.#withheld.push(n)
  }

  /** The manifest's fields. @param isErased whether the compaction had the disk space to remove all erased lines */
  encode(isErased: boolean): Pick<Manifest, 'kept' | 'shared' | 'withheld'> {
    const { going } = this.#shared
    const named = new Set(this.#shared.staying.map(([, , user]) => user))
    const unnamed = [...this.#lastResults].filter(([user]) => !named.has(user))
    const staying = [...this.#shared.staying, ...unnamed.map(([user, line]): Shared => [line, 0, user])]
    return { kept: [...this.#kept], shared: isErased ? staying : [...staying, ...going], withheld: this.#withheld }
  }
}
