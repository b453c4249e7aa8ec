/**
 * The service `profile.get` of the course's music library, which returns a user's profile and number of playlists. It
 * only reads the replicated state. `findOwner` finds the Unicode spelling of the user's name under which the data is
 * stored.
 */
import { quote, refuse } from '../../../protocol/errors.ts'
import { readService } from '../../define.ts'
import { ofUser } from './fields.ts'
import { findOwner, type OwnedMusic } from './state.ts'

/**
 * @contract profile.get
 * The answer is `not_found` if no field was ever set.
 */
export const getProfile = readService({
  name: 'profile.get',
  summary: "A user's profile.",
  schema: ofUser,
  read(request, state: OwnedMusic) {
    const user = findOwner(state, request.user)
    const profile = state.profiles.get(user)
    if (profile === null) return { refusal: refuse('not_found', `${quote(user)} has no profile`) }
    return { data: { user, ...profile, playlists: state.playlists.get(user)?.size ?? 0 } }
  },
})
