/** A cluster on a laptop: its data is in a shared folder that lacks much of a real file system, and the machine sleeps. */
import assert from 'node:assert/strict'
import { mkdirSync, readdirSync, realpathSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { imitating } from '../../support/cluster/machines.ts'
import { replace } from '../../support/hostile/control.ts'
import { findFaketime, isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const skip = isMissing('faketime')
const NIGHT_S = 8 * 3600

test('a cluster starts in a shared folder, and has the right time after a night of sleep', { skip }, async (t) => {
  const root = realpathSync(temporaryFolder(t))
  const [dataDir, TMPDIR, clock] = [join(root, 'data'), join(root, 'tmp'), join(root, 'clock')]
  mkdirSync(TMPDIR)
  replace(clock, '+0\n')
  const env = {
    ...imitating(['no sockets', 'no links', 'no fsync of folders', 'umask 0'], dataDir),
    TMPDIR,
    LD_PRELOAD: findFaketime()!,
    FAKETIME_TIMESTAMP_FILE: clock,
    FAKETIME_CACHE_DURATION: '1',
    FAKETIME_DONT_FAKE_MONOTONIC: '1',
    NO_FAKE_STAT: '1',
  }
  const cluster = await startCluster({ dataDir, env, ownKey: true })
  const client = connect({ broker: cluster.config.brokerUrls })
  try {
    await cluster.ready
    assert.equal(statSync(dataDir).mode & 0o022, 0)
    replace(clock, `+${NIGHT_S}\n`)
    const steps = (): number => cluster.records().filter(({ msg }) => String(msg).endsWith('steps forward')).length
    await waitFor(() => steps() === 3, 'all servers to step forward')
    await client.call('login', { user: 'ana' })
    const stored = (): string => String(cluster.publicFiles()['server-1']?.['logins.jsonl'] ?? '')
    await waitFor(() => stored().endsWith('\n'), 'the login in the file')
    assert.equal(Math.round((JSON.parse(stored()).time - Date.now()) / 3_600_000), 8)

    // The machine's clock is set back, which leaves the cluster's time far ahead.
    replace(clock, '+0\n')
    const variables = { DATA_DIR: dataDir, PORT_OFFSET: String(cluster.portOffset) }
    const advises = async (): Promise<boolean> =>
      (await compasso(['doctor', '--json'], variables)).out.includes('restart this server')
    await waitFor(advises, 'doctor to advise a restart')
  } finally {
    await client.close(0)
    await cluster.stop()
  }
  assert.deepEqual(readdirSync(TMPDIR), [])
})
