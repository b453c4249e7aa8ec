/** Servers on real directories for the tests of the store: the real replica and the real store, without sockets. */

import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createReplica, type Replica, step } from '../../../src/core/replica.ts'
import type { CapturedState, Effect, Input } from '../../../src/core/types.ts'
import { makeCopied } from '../../../src/core/views/copy.ts'
import { reportOf } from '../../../src/core/views/report.ts'
import { lastCheckpoint } from '../../../src/core/writes/checkpoint.ts'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { type Instance, makeOrigin, type Rank } from '../../../src/protocol/replica.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { createApplication, type State, withInternal } from '../../../src/services/index.ts'
import type { Archive } from '../../../src/store/archive/archive.ts'
import { isArchiveName } from '../../../src/store/compaction/manifest.ts'
import { createDamageTracker } from '../../../src/store/directory/damage-tracker.ts'
import type { Guard } from '../../../src/store/directory/guard.ts'
import { openStore } from '../../../src/store/directory/open.ts'
import type { RepairOptions } from '../../../src/store/directory/repair.ts'
import type { RepairPeers, StartupState, Store } from '../../../src/store/directory/store.ts'
import type { PublicFiles } from '../../../src/store/files/files.ts'
import { CLUSTER } from '../../support/identity.ts'

const directories: string[] = []

/** To be called when the tests of a file are done. */
export function removeDirectories(): void {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true })
}

let place = tmpdir()

/** For tests that open thousands of directories, and would spend their time waiting for the disk. */
export function keepInMemory(): void {
  // A container's /dev/shm may be tiny.
  if (existsSync('/dev/shm') && statfsSync('/dev/shm').bavail * statfsSync('/dev/shm').bsize > 1 << 30)
    place = '/dev/shm'
}

export function newDirectory(): string {
  const directory = mkdtempSync(join(place, 'compasso-store-'))
  directories.push(directory)
  return directory
}

export function copyOf(directory: string): string {
  const copy = newDirectory()
  cpSync(directory, copy, { recursive: true })
  return copy
}

/** What was logged, as records. */
export const logged: Record<string, unknown>[] = []
export const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'test', {
  write: (line) => logged.push(JSON.parse(line)),
})

const RANK = 1 as Rank

/** A server that is its only member. */
export const ALONE: RepairPeers = { areThere: () => Promise.resolve(false), lend: () => assert.fail('nobody is there') }

/** The path of what a server asks another for. */
export const pathOf = (log: string): string => (isArchiveName(log) ? `archive/${log}` : `${log}.jsonl`)

/** Others whose public files are those of some directories, asked in turn. */
export function othersWith(...donors: string[]): RepairPeers & { standing: StartupState | null } {
  const turns = new Map<string, number>()
  let name = ''
  const others: RepairPeers & { standing: StartupState | null } = {
    standing: null,
    areThere: () => Promise.resolve(true),
    async lend(standing, work) {
      others.standing = standing
      await work({
        get name() {
          return name
        },
        next: (log) => turns.set(log, (turns.get(log) ?? 0) + 1),
        give: async (log, from, to) => {
          const turn = (turns.get(log) ?? 0) % donors.length
          name = `donor ${turn}`
          return readFileSync(join(donors[turn]!, pathOf(log))).subarray(from, to)
        },
      })
    },
  }
  return others
}

export type Server = {
  replica: Replica
  store: Store
  replies: unknown[]
  /** The copies of the state at compactions, until builds take them. */
  captures: CapturedState[]
  feed(input: Input): Promise<void>
  /** Becomes the only member of a view of one, and installs it. */
  install(): Promise<void>
  /** Is left out of a view, and takes lines from another server's store up to its position. */
  copyFrom(other: Server): Promise<void>
  close(): Promise<void>
  /** Closes it as a clean stop does, with a checkpoint. */
  stop(): Promise<void>
}

export type ServerOptions = {
  app?: Application
  checkpointBytes?: number
  others?: RepairPeers
  segmentBytes?: number
  checkedAtOnce?: number
  cacheAfterBytes?: number
  guard?: (options: RepairOptions, files: PublicFiles, archive?: Archive) => Guard
  onFailure?: (error: Error) => void
  onFull?: () => void
  changes?: RepairOptions['changes']
}

let lives = 0

/** Opens a directory. */
export async function open(directory: string, options: ServerOptions = {}): Promise<Server> {
  const { app = withInternal(createApplication()) as Application } = options
  const { checkpointBytes = 20_000, others = ALONE, segmentBytes = 256 << 10 } = options
  const { onFailure = (error: Error): never => assert.fail(error) } = options
  const { onFull = (): never => assert.fail('full') } = options
  const { checkedAtOnce = 1 << 20, cacheAfterBytes, guard } = options
  const opening = {
    directory,
    rank: RANK,
    app,
    logger,
    onFailure,
    onFull,
    changes: options.changes ?? createDamageTracker(logger, 0),
    others,
    segmentBytes,
    checkedAtOnce,
    ...(cacheAfterBytes && { cacheAfterBytes }),
  }
  const { store, restored } = await openStore({
    ...opening,
    ...(guard && { guard: (files, archive) => guard(opening, files, archive) }),
  })
  const instance = `life-${++lives}` as Instance
  const replica = createReplica(RANK, instance, app, restored, { checkpointBytes })
  store.snapshots.followCompactions({
    pending: () => (replica.state as Partial<State>).storage?.pending ?? null,
    free: () => 1 << 30,
  })
  const replies: unknown[] = []
  let now = 0
  const captures: CapturedState[] = []
  const carryOut = createHands(store, replica, replies, captures)
  const feed = async (input: Input): Promise<void> => {
    now += 10
    const following = step(replica, now, [input]).map(carryOut)
    // The tests look into the files.
    store.files.writeDeferred()
    for (const next of await Promise.all(following)) if (next !== null) await feed(next)
  }
  const endpoint = { peer: 'tcp://127.0.0.1:1' }
  const learn = async (rank: Rank, member: Instance): Promise<number> => {
    const number = (replica.known?.number ?? 0) + 1
    const members = [{ rank, origin: makeOrigin(rank, number), instance: member, endpoint }]
    await feed({ type: 'view', view: { number, nonce: 'n', cluster: CLUSTER, quorum: 1, members } })
    return number
  }
  return {
    replica,
    store,
    replies,
    captures,
    feed,
    close: () => store.close(),
    stop: () => store.close(lastCheckpoint(replica)),
    async install() {
      const number = await learn(RANK, instance)
      assert.equal(reportOf(replica).installed?.number, number)
    },
    async copyFrom(other) {
      const rank = 2 as Rank
      const from = replica.position
      const view = await learn(rank, other.replica.instance)
      const lines = await other.store.copy(from, other.replica.position, 1 << 20)
      const message = { ...makeCopied(other.replica, from, lines, view), rank }
      await feed({ type: 'message', message })
      assert.equal(replica.position, lines.to)
    },
  }
}

/** Opens a directory and installs a view. */
export async function start(directory: string, options: ServerOptions = {}): Promise<Server> {
  const server = await open(directory, options)
  await server.install()
  return server
}

function createHands(
  store: Store,
  replica: Replica,
  replies: unknown[],
  captures: CapturedState[],
): (effect: Effect) => Promise<Input | null> | null {
  return (effect) => {
    switch (effect.type) {
      case 'commit': {
        const committed: Input = { type: 'committed', commitId: effect.commitId }
        return new Promise((resolve) => {
          if (store.commit(effect.records, () => resolve(committed))) resolve(committed)
        })
      }
      case 'checkpoint':
        return new Promise((resolve) => {
          store.checkpoint(effect, replica.position, () => resolve({ type: 'checkpointed', commitId: effect.commitId }))
        })
      case 'rebase':
        return new Promise((resolve) =>
          store.installSnapshot(replica.cluster, (base) => resolve({ type: 'rebased', snapshot: base })),
        )
      case 'write':
        store.files.appendSoon(effect.log, effect.lines)
        return null
      case 'captured':
        captures.push(effect.captured)
        return null
      case 'reply':
        replies.push(effect.outcome)
        return null
      default:
        return null
    }
  }
}

let ids = 0

export const request = (service: string, data: Record<string, unknown>): Input => {
  const one = { replyTo: null, service, id: `id-${++ids}`, data, clock: 0, stamp: 0 }
  return { type: 'requests', requests: [one], time: 1_700_000_000_000 + ids }
}

/** Has a server publish. */
export async function fill(server: Server, publications: number): Promise<void> {
  await server.feed(request('login', { user: 'ana' }))
  await server.feed(request('channel', { channel: `music-${ids}` }))
  const channel = (server.replica.state as State).channels.at(0)
  for (let i = 0; i < publications; i++)
    await server.feed(request('publish', { user: 'ana', channel, message: `number ${i} é` }))
}

/** The journal's segments, by their paths within the directory. */
export const segmentsOf = (directory: string): string[] =>
  readdirSync(join(directory, 'private')).flatMap((name) => (name.endsWith('.wal') ? `private/${name}` : []))

export const textOf = (directory: string, name: string): string => readFileSync(join(directory, name), 'utf8')
