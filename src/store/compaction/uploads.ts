/**
 * H2, H3: which uploads keep their pieces. Pieces precede the line that names them, and that line may be in a segment
 * which is not read. So the manifest lists such lines. In the log of pieces, the owner of a line is its upload.
 */
import type { LogCatalog } from '../../protocol/logs.ts'
import type { Holds } from '../../protocol/storage.ts'
import type { Line } from './file-access.ts'
import type { ChannelSummary, Manifest, NamedUpload } from './manifest.ts'

export class KeptUploads {
  readonly #catalog: LogCatalog
  readonly #open: Set<number>
  readonly #named = new Map<number, NamedUpload>()
  /** Those of publications, by the position of the line. */
  readonly #payloads = new Map<number, NamedUpload>()
  /** The bytes of each upload's lines, by owner. Set this before any line is noted. */
  sizes: ReadonlyMap<string, number> = new Map()

  constructor(catalog: LogCatalog, previous: Manifest | null, { pinned }: Holds) {
    this.#catalog = catalog
    this.#open = new Set(pinned.get(catalog.pieces.log))
    for (const named of previous?.uploads ?? []) this.#add(named)
  }

  get named(): NamedUpload[] {
    return [...this.#named.values()]
  }

  /** Takes a line after the previous snapshot. One in `skipped.jsonl` keeps no pieces. */
  note(file: string, { n, fields }: Line, channel: string): void {
    const values = this.#catalog.of(file).largeValues?.(fields)
    if (values === undefined) return
    for (const { began } of values) this.name(began, file, n, channel)
  }

  /** Takes one upload of such a line. */
  name(upload: number, file: string, n: number, channel: string): void {
    this.#add([upload, file, n, channel, this.sizes.get(String(upload)) ?? 0])
  }

  /** The upload's line goes. That also decides if the compaction came between the line and the end of its upload. */
  drop(upload: number): void {
    this.#payloads.delete(this.#named.get(upload)?.[2] ?? 0)
    this.#named.delete(upload)
    this.#open.delete(upload)
  }

  keeps(owner: string): boolean {
    return this.#named.has(Number(owner)) || this.#open.has(Number(owner))
  }

  /** K11: what the pieces of the line at a position add to the size of its channel. */
  readonly bytesOf = (n: number): number => this.#payloads.get(n)?.[4] ?? 0

  /** The same for all lines of some summaries of publications. One without `last` reaches up to `end`. */
  bytesIn(summaries: readonly ChannelSummary[], end: number): number {
    if (summaries.length === 0) return 0
    const byName = new Map(summaries.map((summary) => [summary.name, summary]))
    let sum = 0
    for (const [, , n, channel, bytes] of this.#payloads.values()) {
      const summary = byName.get(channel)
      if (summary !== undefined && summary.first <= n && n <= (summary.last ?? end)) sum += bytes
    }
    return sum
  }

  #add(named: NamedUpload): void {
    const [upload, log, n] = named
    this.#named.set(upload, named)
    if (log === this.#catalog.publications) this.#payloads.set(n, named)
  }
}
