/** Checks that two of three servers do everything without the third. */
import assert from 'node:assert/strict'
import { assertSettled } from '../clients/history.ts'
import type { Load } from '../clients/load.ts'
import { atFullSpeed } from '../clients/pace.ts'
import { assertPrefixes, without } from '../files.ts'
import { waitFor } from '../wait.ts'
import type { Cluster } from './cluster.ts'

const LIMIT_MS = 90_000

/**
 * Writes, logins and exact reads must go on. Then the clients rest: the files of the other two servers must become
 * identical, with everything that was answered OK, and the lost server's must be a prefix of them.
 */
export async function assertGoesOnWithout(
  server: string,
  cluster: Pick<Cluster, 'config' | 'publicFiles' | 'log'>,
  load: Load,
): Promise<void> {
  // After this, no request from before the loss is on its way.
  await load.more(5)
  const [logins, exact] = [load.logins(), load.reads.exact]
  await atFullSpeed(waitFor(() => load.logins() > logins, `a login without ${server}`, LIMIT_MS))
  await waitFor(() => load.reads.exact > exact, `an exact read without ${server}`, LIMIT_MS)
  const others = { ...cluster, publicFiles: () => without(server, cluster.publicFiles()) }
  await load.rest(async () => {
    await assertSettled(others, load.operations(), 'everybody', 2)
    assertPrefixes(cluster.publicFiles())
  })
  assert.deepEqual(load.violations, [])
}
