/**
 * The playlists and profiles, and how often each track was played, at a position of the order. They follow from
 * `playlists.jsonl`, `profiles.jsonl` and `plays.jsonl`. The size of a user's data is limited (protocol/limits.ts), and
 * only tracks of the catalogue are counted. So the state grows with the number of users, not with the number of plays.
 */
import { Names, Texts } from '../names.ts'

export type Playlist = {
  /** One more than the highest number that the user's playlists had when this one was created. */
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
  profiles: Profiles
  /** Track → how often it was played. */
  plays: Map<string, number>
}

export const createMusic = (): MusicState => ({ playlists: new Map(), profiles: new Profiles(), plays: new Map() })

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
