/**
 * The playlists and profiles, and how often each track was played, at a position of the order. They follow from
 * `playlists.jsonl`, `profiles.jsonl` and `plays.jsonl`. The size of a user's data is limited (protocol/limits.ts), and
 * only tracks of the catalogue are counted. So the state grows with the number of users, not with the number of plays.
 */

import { FROZEN } from '../../../protocol/frozen.ts'
import type { ClaimState } from '../../../protocol/storage.ts'
import { isPlain, SpeltNames, visible } from '../../look-alikes.ts'
import { Names, Texts } from '../../names.ts'
import { OldValues } from '../../old-values.ts'

export type Playlist = {
  /** Counts the user's playlists from 1. It is never used again, so a late request cannot reach another playlist. */
  number: number
  note?: string
  /** Time of creation, ms. */
  created: number
  /** Track's id → its note, in the order in which the tracks were added. */
  tracks: Map<string, string | null>
}

export type Profile = { about: string | null; city: string | null; genre: string | null; updated: number }

export type MusicState = ClaimState & {
  playlists: Playlists
  /** User → how many playlists the user has created, including deleted ones. */
  playlistsCreated: Map<string, number>
  profiles: Profiles
  /** Track → how often it was played. */
  plays: Map<string, number>
  /** Who has written to these files, with or without a login. Plain names are left out. */
  writers: SpeltNames
  /** Whether a marked event has created a playlist; see `markOf`. */
  checksPlaylists: boolean
}

export const createMusic = (): Omit<MusicState, keyof ClaimState> => ({
  playlists: new Playlists(),
  playlistsCreated: new Map(),
  profiles: new Profiles(),
  plays: new Map(),
  writers: new SpeltNames(),
  checksPlaylists: false,
})

export function noteWriter({ writers }: MusicState, user: unknown): void {
  if (typeof user === 'string' && user.length <= FROZEN.nameLength && !isPlain(user)) writers.add(user)
}

/** Whether a name is known to have written to one of these files. */
export const hasWritten = ({ writers, playlistsCreated, profiles }: MusicState, user: string): boolean =>
  writers.has(user) || playlistsCreated.has(user) || profiles.get(user) !== null

/** The music, and the names that have logged in. */
export type OwnedMusic = MusicState & { users: Names }

/**
 * The name under which a user's data is kept, which may have another spelling. A name that has logged in never gets the
 * data of a twin, because its password does not protect the twin's name.
 */
export function findOwner(state: OwnedMusic, user: string): string {
  if (isPlain(user) || state.users.has(user) || hasWritten(state, user)) return user
  return state.writers.find(user) ?? visible(user)
}

/** User → name → playlist. */
export class Playlists extends Map<string, Map<string, Playlist>> {
  readonly #old = new OldValues((user: string) => JSON.stringify(showLists(this.get(user) ?? new Map())))

  /** @internal For snapshots. It must be told before a user's playlists change. */
  get old(): OldValues<string> {
    return this.#old
  }
}

type ShownLists = [name: string, playlist: Omit<Playlist, 'tracks'> & { tracks: [string, string | null][] }][]

const showLists = (lists: ReadonlyMap<string, Playlist>): ShownLists =>
  [...lists].map(([name, list]) => [name, { ...list, tracks: [...list.tracks] }])

export const readLists = (lists: ShownLists): Map<string, Playlist> =>
  new Map(lists.map(([name, list]) => [name, { ...list, tracks: new Map(list.tracks) }]))

/** User → profile. */
export class Profiles {
  #users = new Names()
  readonly #profiles = new Texts()
  readonly #old = new OldValues((at: number) => `[${JSON.stringify(this.#users.at(at))},${this.#profiles.at(at)}]`)

  /** @internal For snapshots: the user and the fields at an index, as JSON. */
  get old(): OldValues<number> {
    return this.#old
  }

  get size(): number {
    return this.#users.size
  }

  get(user: string): Profile | null {
    const index = this.#users.indexOf(user)
    if (index === -1) return null
    const [about, city, genre, updated] = JSON.parse(this.#profiles.at(index))
    return { about, city, genre, updated }
  }

  set(user: string, { about, city, genre, updated }: Profile): void {
    const index = this.#users.add(user)
    if (index < this.#profiles.size) this.#old.keep(index)
    this.#profiles.set(index, JSON.stringify([about, city, genre, updated]))
  }

  /** A new collection without a user's profile, or this one if there is none. */
  without(user: string): Profiles {
    const index = this.#users.indexOf(user)
    if (index === -1) return this
    const rest = new Profiles()
    rest.#users = this.#users.without(user)
    rest.#profiles.copyWithout(this.#profiles, index)
    return rest
  }

  /** Adds a profile of a snapshot. */
  push(user: string, fields: string): void {
    this.#users.push(user)
    this.#profiles.push(fields)
  }

  /** All profiles, to compare states. */
  toJSON(): unknown {
    return [this.#users, this.#profiles]
  }
}

export const sorted = <T>(map: ReadonlyMap<string, T>): [string, T][] => [...map].sort(([a], [b]) => (a < b ? -1 : 1))
