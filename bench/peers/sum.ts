/** Both ends of `sum` on a peer, apart from the transport. */
import { inBatches } from '../batching.ts'
import type { Connection } from '../driver.ts'

type Terms = { a: number; b: number }
type Sum = { result: number }

/** @param ask sends one message to a worker, and resolves with what `answer` returned there */
export function sumsThrough(ask: (request: Terms | Terms[]) => Promise<unknown>): Connection {
  const batched = inBatches(ask as (requests: Terms[]) => Promise<Sum[]>)
  return { sum: (i) => batched({ a: i, b: 2 }), sumAlone: (i) => ask({ a: i, b: 2 }) }
}

const add = ({ a, b }: Terms): Sum => ({ result: a + b })

export const answer = (request: Terms | Terms[]): Sum | Sum[] =>
  Array.isArray(request) ? request.map(add) : add(request)
