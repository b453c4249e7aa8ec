/** A check that a part of the server supplies for one of Compasso's own services. accounts/authorise.ts runs it. */
import type { ClientRequest } from '../core/types.ts'
import type { Data } from '../protocol/envelope.ts'
import type { Refusal } from '../protocol/errors.ts'
import type { State } from '../services/index.ts'

export type RequestCheck = {
  service: string
  /**
   * Decides before the engine gets a request. It replaces the usual check of the acting user.
   * @param state null if it may be outdated. A refusal is decided again when the state is up to date (A5).
   */
  refusalOf(data: Data, state: State | null): Refusal | null
  /** @returns the work that must precede a request which is allowed, or null. It may throw `Refused`. */
  preparationOf?(request: ClientRequest): (() => Promise<void>) | null
}
