/** The rules of terms and routes, written down a second time (Q19, Q21). */
import { isDeepStrictEqual } from 'node:util'
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import type { ListenerState } from '../../src/services/queues/listeners/state.ts'
import type { Judge } from './ledger.ts'

const CHALLENGE_MS = 2000

export class TermLedger {
  /** 0 while no listener is active. */
  current = 0
  /** The positions of all events that have begun a term. */
  readonly begun = new Set<number>()
  readonly #judge: Judge
  readonly #routes = new Map<unknown, unknown>()
  #holder: unknown = null
  #challengedAt: number | null = null

  constructor(judge: Judge) {
    this.#judge = judge
  }

  isOld(term: unknown): boolean {
    return term !== undefined && term !== this.current
  }

  /** Takes a line of `routes.jsonl`. @returns what it does to the leases of the term */
  follow({ n, body }: ParsedLine): 'end' | 'extend' | null {
    if (body.op === 'hold') return this.#hold(n, body)
    if (body.op === 'set') {
      for (const { name, value } of body.routes as Data[])
        value == null ? this.#routes.delete(name) : this.#routes.set(name, value)
      this.#judge.count('routes set')
      return null
    }
    if (this.#challengedAt !== null) this.#judge.count('challenge answered')
    this.#challengedAt = null
    if (body.op === 'renew') return 'extend'
    this.#judge.count('term released')
    this.current = 0
    return 'end'
  }

  #hold(n: number, { name, now }: Data): 'end' | null {
    const isWon = this.#challengedAt !== null && Math.abs(Number(now) - this.#challengedAt) >= CHALLENGE_MS
    if (this.current !== 0 && name !== this.#holder && !isWon) {
      this.#challengedAt ??= Number(now)
      return null
    }
    if (this.current !== 0) this.#judge.count(name === this.#holder ? 'term after a restart' : 'challenge won')
    this.current = n
    this.begun.add(n)
    this.#holder = name
    this.#challengedAt = null
    return 'end'
  }

  compare({ term, routes }: ListenerState): void {
    if (term.n !== this.current) this.#judge.fail(`Q21: the term is ${term.n} instead of ${this.current}`)
    const kept = new Map([...routes].map(([name, { json }]) => [name, JSON.parse(json)]))
    if (!isDeepStrictEqual(kept, this.#routes)) this.#judge.fail('the routes are not those that were set')
  }
}
