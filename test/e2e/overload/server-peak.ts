import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Cluster } from '../../support/cluster/cluster.ts'
import { peakOf } from '../../support/memory.ts'

const BOUND_MIB = 450

/** Checks the most memory that the first server has used since its start. */
export function assertPeak(t: TestContext, cluster: Cluster, when: string, bound = BOUND_MIB): void {
  const peak = peakOf(cluster.pid('server-1')!)
  t.diagnostic(`${peak} MiB ${when}`)
  assert.ok(peak <= bound, `${peak} MiB ${when}`)
}
