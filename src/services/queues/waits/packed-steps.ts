/**
 * Stores the closed *steps* of waiting jobs as compact rows of numbers. A job may sleep for days and still needs its
 * steps afterwards; as objects, two steps and their parent's record take about a kilobyte. Each queue with waiting jobs
 * has one `PackedSteps`, and step-packing.ts moves steps in and out. A row cannot contain text, so it refers to the
 * step's queue by an index into `targets`.
 */
import { Table } from '../packing/table.ts'

const CLOSED_STATES = ['done', 'dropped', 'erased', 'void', 'failed', 'cancelled'] as const
const COLUMNS = { parent: 0, order: 1, n: 2, name: 3, digest: 4, target: 5, state: 6, line: 7, end: 8 }

/**
 * `n` is the step's job number. `name` and `digest` are hashes of its name and payload, `line` is the position of its
 * result, and `end` is its number in the order in which its parent's steps and waits have ended.
 */
export type PackedStep = Record<'n' | 'name' | 'digest' | 'line' | 'end', number> & {
  /** The step's queue. Empty if its channel was erased. */
  queue: string
  state: (typeof CLOSED_STATES)[number]
}

/** A queue's name, and how many rows refer to it. An entry without rows has no name, and is reused. */
export type Target = { name: string; rows: number }

export class PackedSteps {
  readonly targets: Target[]
  readonly #steps = new Table()
  /** The numbers of a step and of its parent. */
  readonly #parents = new Table()

  constructor(targets: Target[]) {
    this.targets = targets
  }

  get tables(): Table[] {
    return [this.#steps, this.#parents]
  }

  get size(): number {
    return this.#steps.size
  }

  parentOf(step: number): number | undefined {
    return this.#parents.find([step])?.[1]
  }

  stepsOf(parent: number): PackedStep[] {
    return this.#steps.rows([parent]).map((row) => ({
      n: row[COLUMNS.n]!,
      name: row[COLUMNS.name]!,
      digest: row[COLUMNS.digest]!,
      queue: this.targets[row[COLUMNS.target]!]!.name,
      state: CLOSED_STATES[row[COLUMNS.state]!]!,
      line: row[COLUMNS.line]!,
      end: row[COLUMNS.end]!,
    }))
  }

  visit(visit: (n: number, line: number, queue: string) => void): void {
    const numbers = this.#steps.values(COLUMNS.n)
    const lines = this.#steps.values(COLUMNS.line)
    const targets = this.#steps.values(COLUMNS.target)
    for (let at = 0; at < numbers.length; at++) visit(numbers[at]!, lines[at]!, this.targets[targets[at]!]!.name)
  }

  add(parent: number, steps: readonly PackedStep[]): void {
    for (const [order, { n, name, digest, queue, state, line, end }] of steps.entries()) {
      this.#steps.add([parent, order, n, name, digest, this.#refer(queue), CLOSED_STATES.indexOf(state), line, end])
      this.#parents.add([n, parent])
    }
  }

  delete(parent: number): void {
    for (const row of this.#steps.rows([parent])) {
      const target = this.targets[row[COLUMNS.target]!]!
      if (--target.rows === 0) target.name = ''
      this.#steps.delete([parent])
      this.#parents.delete([row[COLUMNS.n]!])
    }
  }

  deleteWhere(isGone: (parent: number) => boolean): void {
    this.#steps.deleteWhere(COLUMNS.parent, isGone)
    this.#parents.deleteWhere(1, isGone)
    for (const target of this.targets) target.rows = 0
    for (const index of this.#steps.values(COLUMNS.target)) this.targets[index]!.rows++
    for (const target of this.targets) if (target.rows === 0) target.name = ''
  }

  /** Counts one more row for a queue. @returns the queue's index in `targets` */
  #refer(name: string): number {
    const { targets } = this
    let index = targets.findIndex((target) => target.name === name)
    if (index === -1) index = targets.findIndex(({ rows }) => rows === 0)
    if (index === -1) index = targets.length
    targets[index] = { name, rows: (targets[index]?.rows ?? 0) + 1 }
    return index
  }
}
