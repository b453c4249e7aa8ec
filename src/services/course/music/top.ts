/**
 * The service `top` of the course's music library, which lists the most played tracks. It sorts the counts that the
 * service `play` keeps in the replicated state.
 */
import { z } from 'zod'
import { readService } from '../../define.ts'
import { optional } from '../../schema.ts'
import type { MusicState } from './state.ts'
import { describeTrack } from './tracks.ts'

const DEFAULT_LIMIT = 10

/**
 * @contract top
 * Tracks with equal numbers of `plays` are sorted by `id`.
 */
export const top = readService({
  name: 'top',
  summary: 'The most played tracks.',
  schema: z.object({ limit: optional(1, 100, 'the maximum number of tracks; 10 by default') }),
  read({ limit }, { plays }: MusicState) {
    const ranking = [...plays].sort(([a, timesA], [b, timesB]) => timesB - timesA || (a < b ? -1 : 1))
    return {
      data: {
        tracks: ranking.slice(0, limit ?? DEFAULT_LIMIT).map(([id, plays]) => ({ ...describeTrack(id), plays })),
      },
    }
  },
})
