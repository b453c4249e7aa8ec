/**
 * Declares the logs of the course's music services. `ends` says which retention policy makes the lines expire: the
 * file's own, or only the cluster's fallback. `authors` has the field by which the erasure of a user finds that user's
 * lines.
 */
import type { LogDeclaration } from '../../../protocol/logs.ts'

export const MUSIC_LOGS: Record<string, LogDeclaration> = {
  playlists: { ends: 'by fallback', authors: ['user'] },
  profiles: { ends: 'by fallback', authors: ['user'] },
  plays: { ends: 'by policy', authors: ['user'], indexed: ['user'] },
}
