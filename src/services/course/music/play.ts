/**
 * The service `play` of the course's music library, which records that a user has played a track. Each play is a line
 * of `plays.jsonl`. Every server applies that line by raising the track's count, from which `top` makes its chart.
 * Tracks from outside the catalogue are recorded but not counted.
 */
import { z } from 'zod'
import { writeService } from '../../define.ts'
import { note, noteField, track, user } from './fields.ts'
import { type MusicState, noteWriter } from './state.ts'
import { EXTERNAL } from './tracks.ts'

/**
 * @contract play
 * The reply is the same for every play, so a client need not wait for it.
 */
export const play = writeService({
  name: 'play',
  summary: 'Records that a user plays a track, and counts it.',
  schema: z.object({ user, track, note }),
  actor: ['user'],
  ack: 'durable',
  log: 'plays',
  prepare: ({ user, track, note }, _: MusicState) => ({ body: { user, track, ...noteField(note) } }),
  apply({ body: { user, track } }, state) {
    const { plays } = state
    if (typeof track !== 'string') return 'bad_request'
    noteWriter(state, user)
    if (!track.startsWith(EXTERNAL)) plays.set(track, (plays.get(track) ?? 0) + 1)
    return null
  },
  success: { status: 'OK' },
})
