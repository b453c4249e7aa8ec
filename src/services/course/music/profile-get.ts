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
