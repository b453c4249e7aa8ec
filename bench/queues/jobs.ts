/**
 * Follows each job from its sender to its worker, in the same way on all systems. Both are in one process, and have a
 * connection each. A job counts when its sender has the confirmation and its handler, which does nothing, has ended.
 * driver.ts describes the operations that differ from this. The workloads for AMQP give RabbitMQ's driver the address
 * of Compasso's active listener. `jobs-python` needs `python3-zmq`, `python3-msgpack` and `python3-pika`, and
 * `amqp-delay` needs Celery, which `.ci/libraries/install` installs.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { LIMITS } from '../../src/protocol/limits.ts'
import { type Connection, Took } from '../driver.ts'
import { textsOf } from '../texts.ts'

export type JobPayload = { id: number; kind: string; text: string }

/** What a worker reports. A job that is delivered again counts only once. */
export type Progress = {
  taken(id: number): void
  /** To be called when the system has confirmed the end of the job; if its library does not say so, at its end. */
  finished(id: number): void
}

/** The bytes of a payload's JSON beside its text. */
const FRAME_BYTES = 40
const LEAST_TEXT_BYTES = 10
/** After a job of `handOver`, the worker has this long to report it and to wait again, ms. */
const REST_MS = 5

/** @param bytes the approximate length of a payload as JSON */
export function payloadsOf(bytes: number): (id: number) => JobPayload {
  // A large payload must not exceed its size, which may be the limit. So its escapes count too.
  const growth = bytes > LIMITS.payloadBytes ? Buffer.byteLength(JSON.stringify(textsOf(bytes)(0))) / bytes : 1
  const textOf = textsOf(Math.max(LEAST_TEXT_BYTES, Math.floor(bytes / growth) - FRAME_BYTES))
  return (id) => ({ id, kind: 'mail', text: textOf(id) })
}

/**
 * @param enqueue resolves when the system has confirmed the job
 * @returns the operations for the sender, and the functions for the worker
 */
export function followJobs(
  bytes: number,
  enqueue: (payload: JobPayload) => Promise<unknown>,
): Progress & { operations: Required<Pick<Connection, 'job' | 'jobMany' | 'handOver'>> } {
  const payloadOf = payloadsOf(bytes)
  const open = new Map<number, { takenAt: number | null; finish(): void }>()
  let next = 0
  /** @returns when the job was taken */
  const job = async (): Promise<number> => {
    const id = next++
    const state = { takenAt: null as number | null, finish: () => {} }
    const finished = new Promise<void>((resolve) => {
      state.finish = resolve
    })
    open.set(id, state)
    try {
      await enqueue(payloadOf(id))
      await finished
      return state.takenAt!
    } finally {
      open.delete(id)
    }
  }
  return {
    operations: {
      job,
      jobMany: job,
      async handOver() {
        const begun = performance.now()
        const took = new Took((await job()) - begun)
        await sleep(REST_MS)
        return took
      },
    },
    taken(id) {
      const state = open.get(id)
      if (state !== undefined) state.takenAt ??= performance.now()
    },
    finished: (id) => open.get(id)?.finish(),
  }
}

/** Counts the jobs of a pipeline that have more than one output. An output that is delivered again is still one. */
export class Outputs {
  doubled = 0
  readonly #positions: number[] = []

  /** @param n the position of an output of the job `id` */
  add(id: number, n: number): void {
    this.#positions[id] ??= n
    if (this.#positions[id] !== n) this.doubled++
  }
}
