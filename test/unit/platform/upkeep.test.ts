/** The hints about backups work when they are followed literally. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeLastBackup } from '../../../src/platform/process/upkeep.ts'
import type { StorageReport } from '../../../src/protocol/storage-tools.ts'

test("a container's first backup goes to a private file on the host, and through no terminal", () => {
  for (const [compasso, expected] of [
    ['./compasso', './compasso backup --tar FILE'],
    ['docker exec -it CONTAINER compasso', '(umask 077; docker exec CONTAINER compasso backup --tar - >FILE)'],
    ['docker compose exec ref compasso', '(umask 077; docker compose exec -T ref compasso backup --tar - >FILE)'],
    ['kubectl exec -it mq-0 -- compasso', '(umask 077; kubectl exec mq-0 -- compasso backup --tar - >FILE)'],
  ] as const)
    assert.equal(describeLastBackup({} as StorageReport, compasso, 0), `no backup has been made; ${expected} makes one`)
})

test('the age of a new backup is given in seconds', () => {
  const after = (ms: number): string => describeLastBackup({ backupAt: 0 } as StorageReport, 'compasso', ms)
  assert.deepEqual([20_000, 180_000].map(after), [
    'the last backup was made 20 seconds ago',
    'the last backup was made 3 minutes ago',
  ])
})
