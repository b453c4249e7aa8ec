/** Reads the fixtures of queues in test/vectors, and applies their lines. */
import { readFileSync } from 'node:fs'
import type { Data } from '../../../src/protocol/envelope.ts'
import type { createBench } from './harness.ts'

type Bench = ReturnType<typeof createBench>

export const readFixture = (name: string): Buffer =>
  readFileSync(new URL(`../../../../test/vectors/${name}`, import.meta.url))

function logOf(body: Data): string {
  if ('op' in body) return body.op === 'hold' ? 'routes' : 'queues'
  return 'payload' in body ? 'publications' : 'channels'
}

/** @returns the bench, once it has applied all lines of the fixture */
export function applyFixture(bench: Bench, name: string, afterEach = (): void => {}): Bench {
  for (const line of `${readFixture(name)}`.trimEnd().split('\n')) {
    const { clock, origin, seq, id, time, ...body } = JSON.parse(line)
    bench.now = time
    bench.apply(logOf(body), body)
    afterEach()
  }
  return bench
}
