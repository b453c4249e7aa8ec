/** E6 to E8 of src/maintenance/backup, for disks that must not meet. The simulator has those that may. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRefState, type RefState } from '../../../src/core/ref/state.ts'
import { createReplica, step } from '../../../src/core/replica.ts'
import { EMPTY_CHECKPOINT, recover } from '../../../src/core/restart/recovery.ts'
import { firstLevelOf } from '../../../src/protocol/levels.ts'
import { isCluster, type Report, type View } from '../../../src/protocol/replica.ts'
import { foundOn, isFoundedOn, isFounding, restoredIdentity } from '../../../src/protocol/restored.ts'
import { createApplication } from '../../../src/services/index.ts'
import { emptyFound } from '../../support/empty-disk.ts'
import { beat, fresh, members } from './ref-harness.ts'

const backupAt = (position: number) => ({ cluster: restoredIdentity('old-r9', 'ab', { position, views: 7 }), position })
const BACKUP = backupAt(100)
const SURVIVOR = { cluster: 'old-r9', position: 150, fresh: false, recorded: 50, known: { number: 50, nonce: 'n' } }

/** Lets servers report for ten seconds. @param disks by rank; null for a server that is down  @returns the log */
function hear(ref: RefState, disks: (Partial<Report> | null)[]): string {
  const from = ref.steppedAt
  const effects = Array.from({ length: 20 }, (_, i) =>
    disks.flatMap((disk, index) =>
      disk === null ? [] : beat(ref, from + 500 * i, fresh(index + 1), { deputy: null, ...disk }),
    ),
  )
  return effects
    .flat()
    .flatMap((effect) => (effect.type === 'log' ? effect.text : []))
    .join('\n')
}

function founded(): RefState {
  const ref = createRefState(null, 3, 0)
  hear(ref, [{}, BACKUP, {}])
  return ref
}

test('two restored disks are no quorum, and the first view is numbered above the backup', () => {
  const ref = createRefState(null, 3, 0)
  assert.match(hear(ref, [BACKUP, BACKUP, null]), /^waiting for server-3/)
  beat(ref, ref.steppedAt, fresh(3))
  assert.deepEqual([ref.view!.number, members(ref.view), firstLevelOf(ref.cluster)], [8, [1, 2, 3], 9])
  assert.ok(isFoundedOn(ref.cluster, BACKUP.cluster))
})

test('two different backups found no cluster, and ref names both', () => {
  const ref = createRefState(null, 3, 0)
  assert.match(
    hear(ref, [BACKUP, BACKUP, backupAt(120)]),
    /^.*\(position 100\) and .*\(position 120\) have different.*$/,
  )
  assert.equal(ref.view, null)
})

test('a survivor keeps a majority of backups from starting, and leaves no mark when it is wiped', () => {
  const ref = createRefState(null, 3, 0)
  assert.match(hear(ref, [BACKUP, BACKUP, SURVIVOR]), /\(position 150\) still has the data of a cluster/)
  assert.equal(ref.cluster, '')
  hear(ref, [BACKUP, BACKUP, {}])
  assert.ok(isFounding(ref.view!))
})

test('survivors of the old cluster and of an earlier restore of the same backup are refused', () => {
  for (const cluster of [SURVIVOR.cluster, foundOn(BACKUP.cluster, 'earlier')])
    assert.match(hear(founded(), [{}, BACKUP, { ...SURVIVOR, cluster }]), /refused a server of another cluster/)
})

test('if the only backup is lost before it is copied, the cluster does not go on empty', () => {
  const ref = founded()
  const { view } = ref
  assert.match(hear(ref, [{}, { instance: 'wiped' as Report['instance'] }, {}]), /no server has the backup/)
  assert.equal(ref.view, view)
})

test('a restored disk enters only a cluster that has not run yet, and only as a member', () => {
  const first = founded().view!
  const outcome = (view: View): string => {
    const app = createApplication()
    const { restored } = recover(app, { ...emptyFound(app, 16), checkpoint: { ...EMPTY_CHECKPOINT, ...BACKUP } })
    const replica = createReplica(first.members[1]!.rank, first.members[1]!.instance, app, restored)
    const stop = step(replica, 0, [{ type: 'view', view }]).find((effect) => effect.type === 'stop')
    return stop?.why ?? replica.cluster
  }
  assert.equal(outcome(first), first.cluster)
  assert.equal(outcome({ ...first, members: first.members.slice(0, 1) }), BACKUP.cluster)
  for (const used of [{ after: 8 }, { marks: { 1: 8 } }])
    assert.match(outcome({ ...first, number: 9, ...used }), /whose data may be newer/)
  assert.match(outcome({ ...first, cluster: BACKUP.cluster }), /ref has an older version/)
})

test('an identity does not grow with each restore', () => {
  const again = (old: string): string =>
    foundOn(restoredIdentity(old, '0123456789', { position: 10 ** 15, views: 10 ** 12 }), '5e1f09c2d7ab')
  assert.ok(isCluster(again('old-r12')))
  assert.equal(again(again('old-r12')), again('old-r12'))
})
