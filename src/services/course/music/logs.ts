import type { LogDeclaration } from '../../../protocol/logs.ts'

export const MUSIC_LOGS: Record<string, LogDeclaration> = {
  playlists: { ends: 'by fallback', authors: ['user'] },
  profiles: { ends: 'by fallback', authors: ['user'] },
  plays: { ends: 'by policy', authors: ['user'], indexed: ['user'] },
}
