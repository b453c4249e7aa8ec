/** Compactions on the servers of store-harness.ts: the compaction scheduler's tasks, carried out by hand. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { WINDOW_POSITIONS } from '../../../src/core/writes/window.ts'
import { sha256Of } from '../../../src/platform/disk/checked-json.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import type { State } from '../../../src/services/index.ts'
import type { SnapshotId } from '../../../src/store/archive/archive.ts'
import { withFileAccess } from '../../../src/store/archive/file-access.ts'
import { build, ownLogs } from '../../../src/store/compaction/build.ts'
import { encodeManifest, filesOf, type Manifest, manifestName } from '../../../src/store/compaction/manifest.ts'
import type { RepairPeers } from '../../../src/store/directory/store.ts'
import type { RepairSource } from '../../../src/store/files/source.ts'
import { newDirectory, request, type Server } from './store-harness.ts'

export const storageOf = (server: Server): State['storage'] => (server.replica.state as State).storage

export async function call(server: Server, service: string, data: Data): Promise<void> {
  const before = server.replica.position
  await server.feed(request(service, data))
  assert.equal(server.replica.position, before + 1, JSON.stringify(server.replies.at(-1)))
}

export async function publish(server: Server, channel: string, count: number, text = 'x'.repeat(900)): Promise<void> {
  const requests = Array.from({ length: count }, () => request('publish', { user: 'ana', channel, message: text }))
  const all = requests.flatMap((input) => (input.type === 'requests' ? input.requests : []))
  await server.feed({ type: 'requests', requests: all, time: 1_700_000_000_000 })
}

/** Makes the channels `kept` and `short`. The first keeps 1 GB, and the second 30 KB. */
export async function createChannels(server: Server): Promise<void> {
  await call(server, 'login', { user: 'ana' })
  for (const channel of ['kept', 'short']) await call(server, 'channel', { channel })
  await call(server, '(keep)', { channel: 'kept', bytes: 1e9 })
  await call(server, '(keep)', { channel: 'short', bytes: 30_000 })
}

export type Built = SnapshotId & { manifest: Manifest }

/** Builds the compaction after the server's snapshot, which may be agreed already. */
export async function buildCompaction(server: Server, cut: number, position: number): Promise<Built> {
  const { app } = server.replica
  const plan = await server.store.snapshots.planBuild(cut)
  const options = {
    cluster: server.replica.cluster,
    previous: plan.previous,
    cut,
    position,
    own: ownLogs(app),
    windowPositions: WINDOW_POSITIONS,
    captured: server.captures.splice(0).at(-1) ?? null,
    written: server.store.snapshots.written(plan, position),
  }
  const manifest = withFileAccess(plan, (access) => build(app, access, options))
  return { cut, sha256: sha256Of(encodeManifest(manifest)), manifest }
}

/** Proposes a compaction, builds it, and agrees on it. */
export async function agreeOnCompaction(server: Server, terms: Data = {}): Promise<Built> {
  const { cuts, bases } = storageOf(server)
  const cut = cuts + 1
  const now = 1_700_000_000_000
  const usual = { now, ranks: [1], known: server.replica.position, room: 1 << 30, piece: 40_000, eager: true }
  await call(server, '(cut)', { op: 'cut', cut, after: bases.at(-1)?.cut ?? 0, ...usual, ...terms })
  const built = await buildCompaction(server, cut, server.replica.position)
  const { isErased, erasures } = built.manifest
  await call(server, '(cut)', { op: 'built', cut, now, sha256: built.sha256, ...(isErased && { erasures }) })
  return built
}

/** A switch, or a snapshot installation if the server is behind. */
export async function switchTo(server: Server, built: Built): Promise<void> {
  await server.store.snapshots.prepare(built)
  await server.feed({ type: 'switch', position: built.manifest.position })
  assert.equal(server.store.snapshots.archive.snapshotId?.cut, built.cut)
}

export async function cut(server: Server, terms: Data = {}): Promise<Built> {
  const built = await agreeOnCompaction(server, terms)
  await switchTo(server, built)
  return built
}

/** Gives what the service `file` of an open server would. */
export function sourceOf(giver: () => Server | null): RepairSource & { close(): void; asked: string[] } {
  const asked: string[] = []
  return {
    name: 'the giver',
    asked,
    next() {},
    close() {},
    lastCompactions: async () => [giver()?.store.snapshots.archive.snapshotId?.cut ?? 0],
    async give(log, from, to) {
      asked.push(log)
      const file = giver()?.store.readable(log)
      const bytes = await file?.read(from, Math.min(to, from + (512 << 10))).catch(() => null)
      return bytes?.length ? bytes : null
    },
  }
}

export const othersOf = (giver: Server): RepairPeers => ({
  areThere: async () => true,
  lend: (_, work) => work(sourceOf(() => giver)),
})

/** What a kill leaves. Links stay links. */
export function copyAsAfterKill(directory: string): string {
  const copy = newDirectory()
  execFileSync('cp', ['-a', `${directory}/.`, copy])
  return copy
}

export const namesIn = (directory: string, folder: string): string[] =>
  existsSync(join(directory, folder)) ? readdirSync(join(directory, folder)).sort() : []

/** The live files and those of `archive/`, by path. */
export function publicFiles(directory: string): Record<string, string> {
  const live = namesIn(directory, '').filter((name) => name.endsWith('.jsonl'))
  const paths = [...live, ...namesIn(directory, 'archive').map((name) => `archive/${name}`)]
  return Object.fromEntries(paths.map((path) => [path, sha256Of(readFileSync(join(directory, path)))]))
}

/** The paths of the files that hold a text. */
export const filesContaining = (directory: string, text: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((path) => {
    const whole = join(directory, path)
    return statSync(whole).isFile() && readFileSync(whole).includes(text)
  })

/** `archive/` has exactly the files of the server's manifest, with their lengths, and nothing is staged. */
export function assertTidy(directory: string, { store }: Server): void {
  const { manifest } = store.snapshots.archive
  const stated = manifest === null ? [] : [...filesOf(manifest)]
  const names = manifest === null ? [] : [manifestName(manifest.cut), ...stated.map(([name]) => name)]
  assert.deepEqual(namesIn(directory, 'archive'), names.sort())
  for (const [name, { bytes }] of stated) assert.equal(statSync(join(directory, 'archive', name)).size, bytes, name)
  assert.deepEqual(
    namesIn(directory, 'private').filter((name) => name.startsWith('cut-')),
    [],
  )
}

/** State, id window, digest and position, in a form that can be compared. */
export function comparableStateOf({ replica: { app, state, window, digest, position } }: Server): unknown {
  const capture = app.stateCodec.capture(state)
  const captured = sha256Of(Buffer.concat([...capture.pieces]))
  capture.release()
  const ids = [window.hi, window.lo, window.outcome].map((part) => [...part.subarray(0, position + 1)])
  return { captured, ids, digest: { ...digest }, position }
}
