/** What a backup must copy to have this server's files at one position (`inventory`), and its mark (`backup`). */

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { showEntry } from '../../platform/keys/exchange.ts'
import { brokerExchanges, readList } from '../../platform/net/share-keys.ts'
import type { Data } from '../../protocol/envelope.ts'
import { type Refusal, refuse } from '../../protocol/errors.ts'
import type { Loss } from '../../protocol/losses.ts'
import { isLogName } from '../../protocol/names.ts'
import { isCluster, isCount } from '../../protocol/replica.ts'
import { markBackup } from '../../services/storage/backup.ts'
import { SNAPSHOT_ID } from '../../store/directory/format.ts'
import { CHUNK_BYTES } from '../../store/files/source.ts'
import { hasAllSums } from '../../store/files/sums.ts'
import { Refused } from '../own-request.ts'
import { catchUp, request, type StorageHost } from './host.ts'
import { requireOpen } from './surveys.ts'

const count = z.int().min(0)
const DIGEST = z.string().regex(/^[0-9a-f]{16}$/)
const MARK = z.object({ digest: DIGEST, replaces: DIGEST.optional() })
export const INVENTORY = z.object({
  cluster: z.string().refine(isCluster),
  position: count,
  digest: DIGEST,
  clock: count,
  /** No origin has a higher number. */
  views: count,
  /** The feature level in force. */
  level: count,
  /** The erasures whose lines are still in the files. */
  erasing: z.array(count),
  base: SNAPSHOT_ID.optional(),
  /** The live files. */
  files: z.record(z.string().refine(isLogName), z.object({ bytes: count, sums: z.string() }).refine(hasAllSums)),
  /** The list of keys, as brokers exchange it, and the brokers whose changes it may lack. */
  keys: z.array(z.unknown()),
  silentBrokers: z.array(z.string()),
  /** The digests of the backups that this cluster is known to continue. */
  marks: z.array(DIGEST).optional(),
  /** The lines that these files lack, because they were given up as damaged. */
  losses: z.array(z.custom<Loss>()).optional(),
})
export type Inventory = z.output<typeof INVENTORY>

/** The checksums of large files do not fit into one reply. Such an inventory is kept this long for the next ones. */
const KEEP_MS = 30_000
const MAX_KEPT = 4
const MAX_GIVEN = 1000
/** E2: how long an inventory waits for a position that cuts no chain. */
const CHAINS_MS = 2000
const IN_CHAINS = refuse('unavailable', 'a list of jobs is stored only in part so far; try again')

export type Inventories = {
  answer(data: Data): Promise<Data | Refusal>
  mark(data: Data, id: string): Promise<Data | Refusal>
}

export function createInventories(host: StorageHost): Inventories {
  /** The times of the inventories, by digest. A later process may run on an old copy, so it marks none of these. */
  const given = new Map<string, number>()
  const kept = new Map<unknown, Buffer>()
  const page = (token: unknown, text: Buffer, from: number): Data => {
    if (from + CHUNK_BYTES >= text.length) kept.delete(token)
    return { token, length: text.length, bytes: text.subarray(from, from + CHUNK_BYTES) }
  }
  const answer: Inventories['answer'] = async ({ after, token, from }) => {
    if (isCount(from)) {
      const text = kept.get(token)
      return text === undefined ? refuse('not_found', 'this inventory is no longer kept') : page(token, text, from)
    }
    if (!isCount(after)) return refuse('bad_request', 'inventory needs after: a Lamport clock; or token and from')
    host.backup.askedAt = performance.now()
    await host.mutex.afterSwitch()
    const inventory = await takeInventory(host, after, [...given.keys()])
    given.set(inventory.digest, Math.floor(host.context.time.agreed()))
    if (given.size > MAX_GIVEN) given.delete(given.keys().next().value!)
    const text = Buffer.from(JSON.stringify(inventory))
    if (kept.size >= MAX_KEPT) return refuse('unavailable', 'too many backups are in progress; try again', 'overloaded')
    const made = randomUUID()
    kept.set(made, text)
    setTimeout(() => kept.delete(made), KEEP_MS).unref()
    return page(made, text, 0)
  }
  const mark: Inventories['mark'] = async (fields, id) => {
    const { data } = MARK.safeParse(fields)
    if (data === undefined)
      return refuse('bad_request', 'backup needs digest, and may have replaces: 16 hex digits each')
    host.backup.askedAt = null
    if (host.app.compactable === undefined) return {}
    const now = given.get(data.digest)
    if (now === undefined) return refuse('not_found', 'this server has given no such inventory since its start')
    await request(host, markBackup.name, { ...data, now }, id)
    return {}
  }
  return { answer, mark }
}

/**
 * @param after E1 of src/maintenance/backup: the files have all events up to this clock
 * @param given the digests of this process's inventories. It continues those also if the cluster could store no mark.
 */
async function takeInventory(host: StorageHost, after: number, given: readonly string[]): Promise<Inventory> {
  const keys = await listKeys(host)
  host.context.clock.merge(after)
  await catchUp(host)
  for (const until = performance.now() + CHAINS_MS; requireOpen(host).isInsideChain?.(); await sleep(1))
    if (performance.now() > until) throw new Refused(IN_CHAINS)
  // The rest is read between two steps of the core, so it belongs to one position.
  const opened = requireOpen(host)
  const { snapshots, state } = opened
  const { cluster, position, digest } = host.engine.status()
  const { snapshotId: base } = snapshots.archive
  const lingering = state.storage.lingering.filter(({ cut }) => cut > (base?.cut ?? 0))
  return {
    cluster: cluster!,
    position,
    digest: digest!,
    clock: host.context.clock.now,
    views: opened.lastOrigin(),
    level: state.level,
    erasing: [...lingering, ...state.storage.open].map(({ n }) => n),
    ...(base && { base }),
    files: snapshots.planSurvey().live,
    ...keys,
    marks: [...(state.storage.backups ?? []).map((one) => one.digest), ...given],
    ...(state.storage.losses && { losses: state.storage.losses.filter(({ n }) => n <= snapshots.archive.position) }),
  }
}

/** A change is confirmed once a broker has it, and reaches this host only a second later. */
async function listKeys({ config, context }: StorageHost): Promise<Pick<Inventory, 'keys' | 'silentBrokers'>> {
  const list = readList(config.keysDir)
  const urls = context.keyList?.() !== undefined || config.access === 'keys' ? config.brokerUrls : []
  const brokers = brokerExchanges(list, urls, { credentials: context.clusterKey.clientCredentials })
  const errors = await Promise.all(brokers.map((broker) => broker.exchange()))
  const entries = [...list.after(0)].map(({ entry }) => entry).sort((a, b) => a.publicKey.compare(b.publicKey))
  return { keys: entries.map(showEntry), silentBrokers: urls.filter((_, index) => errors[index] !== null) }
}
