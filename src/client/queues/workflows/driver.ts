/** What the `job` of a workflow's handler hands its calls to: the execution, or a trial. */
import type { Packed } from '../parts.ts'
import type { AwaitedPromise } from './promise.ts'
import type { Kind, OperationId } from './replay.ts'
import type { RunFunction } from './runs.ts'

/** What an operation does: a run, a step, or a sleep or wait. */
export type Work =
  { fn: RunFunction } | { queue: string; payload: unknown; pack(): Packed } | { ms: number | undefined }

/** How the handler has ended. */
export type HandlerEnd =
  { kind: 'done'; result: unknown } | { kind: 'failed'; error: unknown } | { kind: 'again'; payload: unknown }

export type Driver = {
  /** Whether the handler has ended, or is abandoned. */
  readonly isOver: boolean
  /** The run from whose function this is read, if any. */
  readonly enclosingRun: OperationId | undefined
  begin(kind: Kind, name: string, work: Work): AwaitedPromise<unknown>
  /** Only the first call counts. */
  endHandler(end: HandlerEnd): void
}
