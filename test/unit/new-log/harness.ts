/** Moves stored data directories, with a first entry that no log has seen. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { firstCheckpoint } from '../../../src/core/log-engine/follower.ts'
import { makeRecord } from '../../../src/core/log-engine/record.ts'
import { applyPlan } from '../../../src/maintenance/new-log/apply.ts'
import { decidePlan } from '../../../src/maintenance/new-log/decide.ts'
import { loadPlan, type Plan } from '../../../src/maintenance/new-log/plan.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { readSaved, showSaved } from '../../../src/server/log-engine/directory.ts'
import { createApplication } from '../../../src/services/index.ts'
import { ETCD_FOLDER, type Known, unpackData } from '../../support/fixtures/old-data.ts'
import { copyOf, newDirectory } from '../store/store-harness.ts'

const app = createApplication() as Application
export const IDENTITY = 'the-new-log'

const unpacked = new Map<string, { folder: string; known: Known }>()

/** A copy of a fixture, without the large files that no move reads. */
export function unpack(name: string): { dataDir: string; known: Known; path(file: string): string } {
  if (!unpacked.has(name)) {
    const folder = newDirectory()
    unpacked.set(name, { folder, known: unpackData(name, folder) })
    for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' }))
      if (file === ETCD_FOLDER || file.endsWith('.free')) rmSync(join(folder, file), { recursive: true })
  }
  const { folder, known } = unpacked.get(name)!
  const dataDir = copyOf(folder)
  return { dataDir, known, path: (file) => join(dataDir, file) }
}

/**
 * A cluster with a compacted snapshot. Its third server has none, and only a publication at this position, which the
 * others lack.
 */
export function unpackWithoutSnapshot(n = 2): ReturnType<typeof unpack> {
  const data = unpack('base-1-etcd')
  const path = (file: string): string => data.path(`server-3/${file}`)
  const { cluster } = readSaved(readFileSync(path('private/log.json'), 'utf8')).checkpoint
  const [line] = readFileSync(path('publications.jsonl'), 'utf8').split('\n')
  for (const name of readdirSync(path(''))) if (/^archive$|\.jsonl$/.test(name)) rmSync(path(name), { recursive: true })
  writeFileSync(path('publications.jsonl'), `${line!.replace(/\d+/, String(n))}\n`)
  writeFileSync(path('private/log.json'), showSaved({ checkpoint: firstCheckpoint(cluster), files: {} }))
  return data
}

export const decide = async (dataDir: string, isLost = false, replicas = 3): Promise<Plan> =>
  (await decidePlan({ dataDir, app, replicas, isLost })).plan

/** Does to the files what the command does. */
export async function move(dataDir: string, isLost = false): Promise<Plan> {
  const plan = (await loadPlan(dataDir)) ?? (await decide(dataDir, isLost))
  const { cluster, clock, position, digest } = plan.start
  const sender = { cluster, rank: plan.donor, session: IDENTITY, attempt: 1, clock, saved: 0 }
  const bytes = makeRecord(sender, { type: 'start', position, digest }, '')
  await applyPlan(dataDir, plan, { offset: 1, cursor: 2, bytes }, app.writes)
  return plan
}
