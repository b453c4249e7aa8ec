/**
 * Notices that a replay gives a repeated step another payload. Steps of one name are told apart only by their order, so
 * a loop that has changed its order would take one item's outcome for another's. A name that is used once stands for
 * its work whatever the payload, which may well have the time in it.
 */
import { Diverged, labelOf } from './record.ts'
import type { OperationId } from './replay.ts'

export class RepeatedSteps {
  /** The names whose first step has another payload than its entry. */
  readonly #changed = new Set<string>()

  /** Call this for each step that the handler begins. @throws {Diverged} */
  check(step: OperationId, hasChanged: boolean): void {
    if (step.index === 0 && hasChanged) this.#changed.add(step.name)
    if (step.index === 0 || !(hasChanged || this.#changed.has(step.name))) return
    const remedy = 'begin them in the recorded order, and put the item into the name of each new step'
    throw new Diverged(`the ${labelOf(step)} repeats, and has another payload than is recorded; ${remedy}`)
  }
}
