/** Keeps the name of a node's cluster in memory that both of its threads share. */
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import { belongTo, undecidedAt } from '../../platform/net/own-cluster.ts'
import { isFounded } from '../../protocol/belonging.ts'

const KEY = 'compasso cluster'
/** A byte for the length, and the name. */
const BYTES = 256

/** The main thread must call this before it makes the other one. */
export function shareCluster(refUrl: string, warn: ThrottledWarn): void {
  if (isMainThread) setEnvironmentData(KEY, new SharedArrayBuffer(BYTES))
  const bytes = Buffer.from(getEnvironmentData(KEY) as SharedArrayBuffer)
  const undecided = undecidedAt(refUrl)
  belongTo({
    warn,
    name: () => bytes.toString('latin1', 1, 1 + Atomics.load(bytes, 0)) || undecided,
    settle(cluster) {
      if (isFounded(cluster)) Atomics.store(bytes, 0, bytes.write(cluster, 1, 'latin1'))
    },
  })
}
