/**
 * How long a worker lets a workflow await a step before it parks the workflow. Lingering saves a replay if the step
 * ends quickly.
 */

const LINGER_MS = 200

export class Linger {
  /** It is halved whenever a workflow has lingered in vain, so that a backlog does not wait the full time for each. */
  ms = LINGER_MS

  noteParked(): void {
    this.ms >>= 1
  }

  noteNoBacklog(): void {
    this.ms = LINGER_MS
  }
}
