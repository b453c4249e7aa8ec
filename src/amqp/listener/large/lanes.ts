/** D2: while a large message is uploaded, its sender's later ones for that queue wait. Other senders go on. */

/** Hands a message on. @returns a promise if the next one must wait, which never rejects */
type Step = () => Promise<void> | void

export class Lanes {
  readonly #waiting = new Map<object | undefined, Step[]>()

  isBusy(sender: object | undefined): boolean {
    return this.#waiting.has(sender)
  }

  add(sender: object | undefined, step: Step): void {
    const steps = this.#waiting.get(sender)
    if (steps === undefined) void this.#run(sender, [step])
    else steps.push(step)
  }

  async #run(sender: object | undefined, steps: Step[]): Promise<void> {
    this.#waiting.set(sender, steps)
    while (steps.length > 0) await steps.shift()!()
    this.#waiting.delete(sender)
  }
}
