import type { LogDeclaration } from '../../protocol/logs.ts'

export const MUSIC_LOGS: Record<string, LogDeclaration> = {
  playlists: { authors: ['user'] },
  profiles: { authors: ['user'] },
  plays: { authors: ['user'], indexed: ['user'] },
}
