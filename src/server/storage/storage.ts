/** Starts all that a server does about storage, once its engine runs. */
import { measure } from '../../platform/metrics/measure.ts'
import type { StorageTools } from '../peers/tools.ts'
import { type Compactor, startCompactor } from './compactor.ts'
import type { StorageHost } from './host.ts'
import { createMutex } from './mutex.ts'
import { createReadings, snapshotOf } from './report.ts'
import { createTools } from './tools.ts'

export type ServerStorage = Compactor & StorageTools

export function startStorage(options: Omit<StorageHost, 'mutex' | 'backup'>): ServerStorage {
  const host: StorageHost = { ...options, mutex: createMutex(), backup: { askedAt: null } }
  measure(createReadings(host))
  return {
    ...startCompactor(host),
    answer: createTools(host),
    noteBackup() {
      host.backup.askedAt = performance.now()
    },
    base() {
      const opened = host.engine.opened()
      return opened && snapshotOf(opened.snapshots)
    },
  }
}
