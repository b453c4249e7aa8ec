/**
 * The service `profile.set` of the course's music library, which changes some or all fields of a user's profile. The
 * request is stored as a line of `profiles.jsonl`, and every server applies those lines in the same order. A missing
 * field keeps its value, and null removes it.
 */
import { z } from 'zod'
import { LIMITS } from '../../../protocol/limits.ts'
import { noteChange } from '../../claims.ts'
import { writeService } from '../../define.ts'
import { oneOf, optionalText } from '../../schema.ts'
import { user } from './fields.ts'
import { type MusicState, noteWriter, type Profile } from './state.ts'
import { GENRES } from './tracks.ts'

const schema = z.object({
  user,
  about: optionalText(LIMITS.aboutLength, 'a few words about the user; null removes them'),
  city: optionalText(LIMITS.nameLength, 'where the user lives; null removes it'),
  genre: oneOf(GENRES, "the user's favourite genre; null removes it"),
})

/**
 * @contract profile.set
 * A field that is missing keeps its value.
 */
export const setProfile = writeService({
  name: 'profile.set',
  summary: "Sets some or all fields of a user's profile.",
  schema,
  actor: ['user'],
  ack: 'ordered',
  log: 'profiles',
  // The event has only the fields of the request. `apply` merges them, so that simultaneous changes of different fields
  // both take effect.
  prepare: (request, _: MusicState) => ({ body: request }),
  apply({ body, time }, state) {
    const { profiles } = state
    const { user, about, city, genre } = body
    const isOptional = (value: unknown): boolean => value == null || typeof value === 'string'
    if (typeof user !== 'string' || ![about, city, genre].every(isOptional)) return 'bad_request'
    noteWriter(state, user)
    // If the user later erases the account, this says that the profile is the user's own work.
    noteChange(state, user, 'profile')
    const before = profiles.get(user) ?? EMPTY_PROFILE
    profiles.set(user, {
      about: about === undefined ? before.about : about,
      city: city === undefined ? before.city : city,
      genre: genre === undefined ? before.genre : genre,
      updated: time,
    })
    return null
  },
  success: { status: 'sucesso' },
})

const EMPTY_PROFILE: Profile = { about: null, city: null, genre: null, updated: 0 }
