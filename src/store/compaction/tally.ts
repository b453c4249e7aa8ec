/**
 * Adds up the lines of a segment or live file by their verdicts: for each channel those that stay, and in total those
 * that are pinned, expired or erased. The sums become the file's summary in the manifest.
 */
import type { Erasure } from '../../protocol/storage.ts'
import type { Line } from './file-access.ts'
import { type ChannelSummary, joinSummaries, type LogPart } from './manifest.ts'

/** `held` is a pinned line: it has expired, but an open job needs it. */
export type Verdict = 'stays' | 'held' | 'expired' | Erasure

export class Tally {
  readonly #owners: Map<string, ChannelSummary>
  readonly #piecesOf: (n: number) => number
  dead: number
  held: number
  erased = 0

  /** @param piecesOf gives the bytes that count for a line's owner beside those of the line */
  constructor(piecesOf: (n: number) => number, { owners = [], dead = 0, held = 0 }: Partial<LogPart> = {}) {
    this.#piecesOf = piecesOf
    this.#owners = new Map(owners.map((owner) => [owner.name, { ...owner }]))
    this.dead = dead
    this.held = held
  }

  add({ n, time, start, end, trimmed }: Line, name: string, verdict: Verdict): void {
    if (trimmed !== undefined) {
      this.dead += trimmed.whole.end - trimmed.whole.start - (end - start)
      this.erased++
    }
    if (verdict === 'held') this.held++
    else if (verdict !== 'stays') {
      this.dead += end - start
      if (verdict !== 'expired') this.erased++
    } else {
      const owner =
        this.#owners.get(name) ?? this.#owners.set(name, { name, bytes: 0, lines: 0, first: n, time }).get(name)!
      owner.bytes += end - start + this.#piecesOf(n)
      owner.lines++
      owner.last = n
    }
  }

  /** Takes a new verdict on the oldest line that is counted for an owner. */
  judgeOldest(line: Line, name: string, verdict: Verdict): void {
    const owner = this.#owners.get(name)!
    if (verdict === 'stays') return void Object.assign(owner, { first: line.n, time: line.time })
    this.add(line, name, verdict)
    owner.bytes -= line.end - line.start + this.#piecesOf(line.n)
    owner.lines--
    if (line.n === owner.last) this.#owners.delete(name)
  }

  /** Adds later lines of an owner. */
  addAll(later: ChannelSummary): void {
    this.#owners.set(later.name, joinSummaries(this.#owners.get(later.name), later))
  }

  /** Like `addAll`, for lines whose last position is known. */
  extend(later: Required<ChannelSummary>): void {
    this.addAll(later)
    this.#owners.get(later.name)!.last = later.last
  }

  get owners(): ChannelSummary[] {
    return [...this.#owners.values()]
  }
}
