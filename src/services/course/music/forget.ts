/**
 * Removes an erased user's playlists and profile from the replicated state. The counts of plays stay, because they name
 * no user. ../../forget.ts calls this for the erasure of a user.
 */
import type { Belonging } from '../../../protocol/storage.ts'
import type { MusicState } from './state.ts'

/** @param belongings the kinds of data to remove. Users who erase themselves remove only what they have changed. */
export function forgetMusic(state: MusicState, user: string, belongings: readonly Belonging[]): void {
  if (belongings.includes('playlists')) {
    // A snapshot that is being written still needs the old playlists.
    state.playlists.old.keep(user)
    state.playlists.delete(user)
    state.playlistsCreated.delete(user)
  }
  if (belongings.includes('profile')) state.profiles = state.profiles.without(user)
  if (!state.playlistsCreated.has(user) && state.profiles.get(user) === null)
    state.writers = state.writers.without(user)
}
