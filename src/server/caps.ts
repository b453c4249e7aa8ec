/** The caps that a server watches: those of its state, and a few beside it. */

import { CONTAINER_BYTES, fitMemory } from '../platform/base/memory.ts'
import type { Cap } from '../protocol/caps.ts'
import { KEY_LIMITS } from '../protocol/rights.ts'
import { STATE_CAPS } from '../services/caps.ts'
import type { State } from '../services/index.ts'
import type { Archive } from '../store/archive/archive.ts'
import { MAX_MANIFEST_BYTES } from '../store/archive/fetch.ts'
import { manifestName } from '../store/compaction/manifest.ts'
import type { ServerContext } from './context.ts'
import type { Engine } from './engine.ts'

type Source = State & { archive: Archive; clientKeys: number }

/** Nothing refuses a name. Each takes about 100 bytes, twice that in a compaction, and V8's sets end at 2 ** 24. */
const NAMES = Math.min(fitMemory(Math.max(1 << 20, Math.floor(CONTAINER_BYTES / 512))), 2 ** 24)

export const SERVER_CAPS: readonly Cap<Source>[] = [
  ...STATE_CAPS,
  {
    name: 'names',
    what: 'users and channels',
    used: ({ users, channels }) => users.size + channels.size,
    limit: () => NAMES,
    users: ({ users, channels }) => [
      ['the list of users', users.size],
      ['the list of channels', channels.size],
    ],
    remedy: 'remove unused ones with compasso erase, or give the servers more memory',
  },
  {
    name: 'manifest_bytes',
    what: "bytes of the archive's manifest",
    used: ({ archive }) => (archive.snapshotId && archive.readable(manifestName(archive.snapshotId.cut))?.length) ?? 0,
    limit: () => MAX_MANIFEST_BYTES,
    remedy: 'limit the largest channels of compasso storage with compasso keep',
  },
  {
    name: 'keys',
    what: 'keys of clients',
    used: ({ clientKeys }) => clientKeys,
    limit: () => KEY_LIMITS.keys,
    remedy: 'remove unused ones with compasso keys remove',
  },
]

/** Null while the server loads its files. */
export function capSourceOf({ keyList }: ServerContext, engine: Engine | null): Source | null {
  const opened = engine?.opened()
  if (opened == null) return null
  return { ...opened.state, archive: opened.snapshots.archive, clientKeys: keyList?.()?.size ?? 0 }
}
