/**
 * The playlists and profiles, and how often each track was played, at a position of the order. They follow from
 * `playlists.jsonl`, `profiles.jsonl` and `plays.jsonl`. The size of a user's data is limited (protocol/limits.ts), and
 * only tracks of the catalogue are counted. So the state grows with the number of users, not with the number of plays.
 */
import { LIMITS } from '../../protocol/limits.ts'
import { isPlain, SpeltNames, visible } from '../look-alikes.ts'
import { Names, Texts } from '../names.ts'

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

export type MusicState = {
  /** User → name → playlist. */
  playlists: Map<string, Map<string, Playlist>>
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

export const createMusic = (): MusicState => ({
  playlists: new Map(),
  playlistsCreated: new Map(),
  profiles: new Profiles(),
  plays: new Map(),
  writers: new SpeltNames(),
  checksPlaylists: false,
})

export const MUSIC_LOGS: readonly string[] = ['playlists', 'profiles', 'plays']

export function noteWriter({ writers }: MusicState, user: unknown): void {
  if (typeof user === 'string' && user.length <= LIMITS.nameLength && !isPlain(user)) writers.add(user)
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

/** User → profile. */
export class Profiles {
  readonly #users = new Names()
  readonly #profiles = new Texts()

  get(user: string): Profile | null {
    const index = this.#users.indexOf(user)
    if (index === -1) return null
    const [about, city, genre, updated] = JSON.parse(this.#profiles.at(index))
    return { about, city, genre, updated }
  }

  set(user: string, { about, city, genre, updated }: Profile): void {
    this.#profiles.set(this.#users.add(user), JSON.stringify([about, city, genre, updated]))
  }

  /** All profiles, to compare states. */
  toJSON(): unknown {
    return [this.#users, this.#profiles]
  }
}

export const sorted = <T>(map: ReadonlyMap<string, T>): [string, T][] => [...map].sort(([a], [b]) => (a < b ? -1 : 1))
