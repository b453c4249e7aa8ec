/** Q45, Q99 and Q119: which `dedupe` names are in use. No two channels of a run have a name in common. */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Judge, Ledger } from './ledger.ts'

type Facts = {
  judge: Judge
  /** How many names the cluster remembers. */
  capacity: number
  ledgersOf(channel: unknown): Ledger[]
  hasErased(): boolean
  /** Whether closed jobs keep their names. No run has so many that a queue uses up its share. */
  isLasting(): boolean
  hasExpired(n: number): boolean
}

/** `keepers` has the queues in which the job was open when its name was forgotten; with `isLasting`, all. */
type Named = { line: ParsedLine; keepers: Ledger[]; isLasting?: true }

/** The files decide whether a job of a backlog is still there, so the state may be wrong after erasure or expiry. */
export type Use = 'used' | 'free' | 'uncertain'

export class NameLedger {
  /** The latest names. Each erased channel takes the place of one, to end its own. */
  readonly #recent: (Named | null)[] = []
  /** By name, oldest first. */
  readonly #all = new Map<unknown, Named[]>()
  /** A job that an operator has retried counts as taken. */
  readonly #retried = new Set<number>()
  readonly #facts: Facts

  constructor(facts: Facts) {
    this.#facts = facts
  }

  /** @param line a message with a name, or null for an erased channel */
  add(line: ParsedLine | null): void {
    const named = line && { line, keepers: [] }
    const oldest = this.#recent.length === this.#facts.capacity ? this.#recent.shift() : null
    if (oldest) this.#keep(oldest)
    this.#recent.push(named)
    if (named !== null) this.#all.set(named.line.body.dedupe, [...this.#namesakesOf(named.line.body.dedupe), named])
  }

  /** The jobs that keep their names at the rise to level 19 go on keeping them when they close. */
  noteRise(): void {
    for (const named of this.#facts.isLasting() ? [...this.#all.values()].flat() : []) {
      if (this.#facts.hasExpired(named.line.n)) continue
      named.keepers = named.keepers.filter(({ open }) => open.has(named.line.n))
      if (named.keepers.length > 0) named.isLasting = true
    }
  }

  noteRetry(jobs: readonly number[]): void {
    for (const n of jobs) this.#retried.add(n)
  }

  wasEverUsed(name: unknown): boolean {
    return this.#all.has(name)
  }

  useOf(name: unknown): Use {
    for (const named of this.#namesakesOf(name).toReversed()) {
      if (this.#recent.includes(named)) return this.#useBy(named)
      if (named.keepers.length > 0 && this.#facts.hasExpired(named.line.n)) return 'uncertain'
      if (this.#isKept(named)) return this.#useBy(named)
    }
    return 'free'
  }

  /** Whether a queue has a name that the cluster would otherwise have forgotten. */
  mayKeepAny(ledger: Ledger): boolean {
    const mayKeep = ({ line: { n }, keepers }: Named): boolean =>
      keepers.includes(ledger) && (ledger.open.has(n) || this.#facts.hasExpired(n))
    return [...this.#all.values()].some((namesakes) => namesakes.some(mayKeep))
  }

  #namesakesOf(name: unknown): Named[] {
    return this.#all.get(name) ?? []
  }

  #keep(named: Named): void {
    const { n, body } = named.line
    if (this.#namesakesOf(body.dedupe).at(-1) !== named) return
    const ledgers = this.#facts.ledgersOf(body.channel)
    if (this.#facts.isLasting()) named.isLasting = true
    named.keepers = ledgers.filter(({ open }) => named.isLasting || open.has(n) || this.#facts.hasExpired(n))
    if (this.#isKept(named)) this.#facts.judge.count('name kept by its job')
  }

  #isKept({ line: { n, body }, keepers, isLasting }: Named): boolean {
    const keeps = (ledger: Ledger): boolean => keepers.includes(ledger) && (isLasting || ledger.open.has(n))
    return this.#facts.ledgersOf(body.channel).some(keeps)
  }

  #useBy({ line: { n, body } }: Named): Use {
    if (body.dedupe_until === undefined) return 'used'
    if (this.#facts.hasExpired(n)) return 'uncertain'
    const jobs = this.#facts.ledgersOf(body.channel).map(({ open }) => open.get(n))
    const isUsed =
      jobs.some((job) => job !== undefined) &&
      (body.dedupe_until === 'closed' || (!this.#retried.has(n) && jobs.every((job) => job?.isNew)))
    return !isUsed ? 'free' : this.#facts.hasErased() ? 'uncertain' : 'used'
  }
}
