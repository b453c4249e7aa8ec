/**
 * Encodes the replicated state of the built-in services for a snapshot, and restores it. `FIELDS` lists every field of
 * the state with its codec, and the fields are stored in that order. Each field is a sequence of pieces, with four
 * bytes of length (little-endian) before each, and ends with a length of 0. In format 1, the last field is left out
 * while it has no pieces. Servers compare the hashes of their snapshots, so the bytes of an existing format must never
 * change.
 */

import { LEVELS, type LevelState } from '../protocol/levels.ts'
import type { Capture } from '../protocol/snapshot.ts'
import type { StorageState } from '../protocol/storage.ts'
import { storesClaims, storesRoutes } from '../upgrade/stored-rules.ts'
import type { AccountState } from './accounts/state.ts'
import type { ChannelState } from './channels/state.ts'
import { playlists, profiles } from './course/music/snapshot.ts'
import type { MusicState } from './course/music/state.ts'
import { followLevel } from './queues/name-keeping.ts'
import { encodeQueueParts, readQueues } from './queues/snapshot.ts'
import type { Queues, RouteState, Term } from './queues/types.ts'
import type { ServedState } from './served/state.ts'
import { type Codec, encoded, list, map, names, small, speltNames } from './snapshot-codecs.ts'
import { encodeStorage, readStorage } from './storage/snapshot.ts'

/**
 * The format follows the cluster's feature level and not the release, so that all servers make the same bytes
 * (invariant U4 in protocol/levels.ts).
 * Formats count from 1, and each has the fields of `FIELDS` up to `last`. No format is ever removed, because an old
 * snapshot cannot be made again.
 */
const FORMATS: readonly { isDue: (level: number) => boolean; last: keyof OwnState }[] = [
  { isDue: () => true, last: 'storage' },
  { isDue: storesClaims, last: 'claims' },
  { isDue: storesRoutes, last: 'routeBytes' },
  { isDue: (level) => level >= LEVELS.logins, last: 'endedSessions' },
]

export const SNAPSHOT_FORMAT = FORMATS.length

/** The state without that of plug-ins. */
export type OwnState = AccountState &
  ChannelState &
  LevelState &
  MusicState &
  RouteState &
  ServedState &
  StorageState & { queues: Queues; term: Term }

const FIELDS: { [Field in keyof OwnState]: Codec<OwnState[Field]> } = {
  users: speltNames,
  channels: speltNames,
  checksChannels: small(),
  passwords: map(),
  passwordChanges: small(),
  skeletons: names,
  playlists,
  playlistsCreated: map(),
  profiles,
  plays: map(),
  writers: speltNames,
  checksPlaylists: small(),
  queues: encoded(encodeQueueParts, readQueues),
  served: list(),
  storage: encoded(encodeStorage, (pieces) => readStorage(Buffer.concat(pieces))),
  level: small(),
  barrier: small(),
  claims: map(),
  term: small(),
  routes: map(),
  routeBytes: small(),
  endedSessions: map(),
}

export const SNAPSHOT_FIELDS = Object.keys(FIELDS) as (keyof OwnState)[]

const LENGTH_BYTES = 4

const formatOf = ({ level }: LevelState): number => FORMATS.findLastIndex(({ isDue }) => isDue(level)) + 1

const fieldsOf = (state: LevelState): (keyof OwnState)[] =>
  SNAPSHOT_FIELDS.slice(0, SNAPSHOT_FIELDS.indexOf(FORMATS[formatOf(state) - 1]!.last) + 1)

/** Captures the state as it is now. The pieces are encoded when they are read, and later events do not change them. */
export function captureState(state: OwnState): Capture {
  const releases: (() => void)[] = []
  const encodeField = <Field extends keyof OwnState>(field: Field): Iterable<Uint8Array> =>
    FIELDS[field].encode(state[field], (release) => releases.push(release))
  return {
    format: formatOf(state),
    pieces: framed(fieldsOf(state).map(encodeField), formatOf(state) === 1),
    release() {
      for (const release of releases) release()
    },
  }
}

/** In `countEntries`, this many bytes of schedules' payloads count as one entry. */
const ENTRY_BYTES = 100

/** Estimates the work of `captureState`, as the number of jobs, names and other entries in the state. */
export function countEntries(state: OwnState): number {
  const { entries, byName, channels, dedupe, naming, workflows, schedules } = state.queues
  let count = entries + state.queues.packed + byName.size + (dedupe?.size ?? 0) + workflows.steps.size
  count += naming.ids + naming.others + naming.granted.ids + naming.granted.others
  count += schedules.byId.size + schedules.bytes / ENTRY_BYTES + state.storage.policies.channels.size
  count += state.storage.policies.builtIn?.size ?? 0
  for (const { pieces } of state.queues.uploads.open.values()) count += 1 + pieces.length
  // A channel's `tail` has its newest messages in memory, of which the first `skip` are already discarded.
  for (const { tail, skip } of channels.values()) count += tail.length - skip
  for (const field of SNAPSHOT_FIELDS) {
    const { size, length }: { size?: number; length?: number } = Object(state[field])
    count += size ?? length ?? 0
  }
  return count
}

/** Puts the lengths around the pieces. @param mayEndEarly true for format 1, which omits an empty last field */
function* framed(fields: readonly Iterable<Uint8Array>[], mayEndEarly: boolean): Generator<Uint8Array> {
  for (const pieces of fields) {
    if (mayEndEarly && pieces === fields.at(-1) && Array.isArray(pieces) && pieces.length === 0) return
    for (const piece of pieces) {
      const frame = Buffer.allocUnsafe(LENGTH_BYTES + piece.length)
      frame.set(piece, frame.writeUInt32LE(piece.length))
      yield frame
    }
    yield Buffer.alloc(LENGTH_BYTES)
  }
}

/** All bytes of a state at once. */
export function stateBytes(state: OwnState): Buffer {
  const { pieces, release } = captureState(state)
  const bytes = Buffer.concat([...pieces])
  release()
  return bytes
}

/** Fills a new state. @throws if the bytes are not those of a state */
export function restoreState(stored: Uint8Array, state: OwnState): void {
  const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.length)
  let offset = 0
  const nextPiece = (): Buffer => {
    const from = offset + LENGTH_BYTES
    offset = from > bytes.length ? from : from + bytes.readUInt32LE(offset)
    if (offset > bytes.length) throw new Error('the state is incomplete')
    return bytes.subarray(from, offset)
  }
  const readField = <Field extends keyof OwnState>(field: Field): void => {
    const pieces: Buffer[] = []
    for (let piece = nextPiece(); piece.length > 0; piece = nextPiece()) pieces.push(piece)
    state[field] = FIELDS[field].read(pieces, state[field])
  }
  for (const field of SNAPSHOT_FIELDS) {
    // The bytes of format 1 end before `storage` or `level`. In later formats, the stored `level` has been read by
    // then, and says which further fields follow.
    const isStored = field === 'storage' || field === 'level' ? offset < bytes.length : fieldsOf(state).includes(field)
    if (!isStored) break
    readField(field)
  }
  if (offset < bytes.length) throw new Error('there are bytes after the state')
  followLevel(state)
}
