import { z } from 'zod'
import { readService } from '../../define.ts'
import { optional } from '../../schema.ts'
import type { MusicState } from './state.ts'
import { describeTrack } from './tracks.ts'

/**
 * @contract top
 * Tracks with equal numbers of `plays` are sorted by `id`.
 */
export const top = readService({
  name: 'top',
  summary: 'The most played tracks.',
  schema: z.object({ limit: optional(1, 100, 'the maximum number of tracks; 10 by default') }),
  read({ limit }, { plays }: MusicState) {
    const most = [...plays].sort(([a, timesA], [b, timesB]) => timesB - timesA || (a < b ? -1 : 1))
    return { data: { tracks: most.slice(0, limit ?? 10).map(([id, plays]) => ({ ...describeTrack(id), plays })) } }
  },
})
