/**
 * The part of the replicated state that the course's music services use: playlists, profiles, and the number of plays
 * of each track. Every server computes it by applying `playlists.jsonl`, `profiles.jsonl` and `plays.jsonl` in the same
 * order. The size of a user's data is limited, and only tracks of the catalogue are counted, so the state grows with
 * the number of users and not with the number of plays. A snapshot is written bit by bit while the state changes, so
 * `Playlists` and `Profiles` keep the `old` values that it still needs.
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
  /** The note of each track, by its id, in the order in which the tracks were added. */
  tracks: Map<string, string | null>
}

export type Profile = { about: string | null; city: string | null; genre: string | null; updated: number }

export type MusicState = ClaimState & {
  playlists: Playlists
  /** The number of playlists that each user has created, including deleted ones. */
  playlistsCreated: Map<string, number>
  profiles: Profiles
  /** The number of plays of each track, by its id. */
  plays: Map<string, number>
  /**
   * The names that have written to these logs, with or without a login. Plain ASCII names have only one spelling, and
   * are left out.
   */
  writers: SpeltNames
  /**
   * Whether a new playlist is refused if its name looks like that of another playlist of the user. Old logs may have
   * such pairs, so the check begins with the first event that has the mark `first`.
   */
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

/** The music state, with the names of the users who have logged in. */
export type OwnedMusic = MusicState & { users: Names }

/**
 * Returns the Unicode spelling of a name under which its data is stored. A name that has logged in always stands for
 * itself, because its password does not protect the data of a name that only looks the same.
 */
export function findOwner(state: OwnedMusic, user: string): string {
  if (isPlain(user) || state.users.has(user) || hasWritten(state, user)) return user
  return state.writers.find(user) ?? visible(user)
}

/** The playlists of each user, by their names. */
export class Playlists extends Map<string, Map<string, Playlist>> {
  readonly #old = new OldValues((user: string) => JSON.stringify(encodeLists(this.get(user) ?? new Map())))

  /** @internal For snapshots. Call its `keep` before a user's playlists change. */
  get old(): OldValues<string> {
    return this.#old
  }
}

type EncodedLists = [name: string, playlist: Omit<Playlist, 'tracks'> & { tracks: [string, string | null][] }][]

const encodeLists = (lists: ReadonlyMap<string, Playlist>): EncodedLists =>
  [...lists].map(([name, list]) => [name, { ...list, tracks: [...list.tracks] }])

export const readLists = (lists: EncodedLists): Map<string, Playlist> =>
  new Map(lists.map(([name, list]) => [name, { ...list, tracks: new Map(list.tracks) }]))

/**
 * The profile of each user. The profiles are stored as JSON in compact lists, so that millions of them fit into memory.
 */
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
