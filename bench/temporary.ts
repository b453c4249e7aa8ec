/** Measures the start of a cluster for tests. */
import { startCluster } from '../src/run/testing/testing.ts'

/** @returns the time until `startCluster()` resolves, ms */
export async function startTemporary(): Promise<number> {
  const begun = performance.now()
  const cluster = await startCluster()
  const ms = performance.now() - begun
  await cluster.stop()
  return ms
}
