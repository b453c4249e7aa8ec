/**
 * Finds the users, channels and playlists at any position, by applying the lines of their public files with the
 * services' own `apply`. Each of the three depends on one file only, and no other file is read.
 *
 * No line removes a user or a channel, so their files are folded once, and each name's position is noted.
 * Playlists also shrink, so their file is folded again to go back. The memory is that of one state, however many events
 * there are.
 */
import { parseLine, spans, textOf } from '../../../core/records/lines.ts'
import type { Listing, PastName, PastPlaylist, PastState } from '../../../protocol/console/past.ts'
import type { Application } from '../../../protocol/service.ts'
import { describeTrack } from '../../../services/course/music/tracks.ts'
import type { State } from '../../../services/index.ts'
import type { ReadLines } from './source.ts'

const MAX_NAMES = 40
const MAX_PLAYLISTS = 8

/** A file that has been applied to `state` up to `position`. */
type Fold = { log: string; state: State; position: number }

/** Calls must not overlap, and all files must be those of one cluster, with the same erasures. */
export type StateAt = (read: ReadLines, position: number) => Promise<PastState>

export function createStateAt(app: Application<State>): StateAt {
  const begin = (log: string): Fold => ({ log, state: app.create(), position: 0 })

  const advance = async (fold: Fold, read: ReadLines, upTo: number, onApplied?: () => void): Promise<void> => {
    const { log, state } = fold
    for (let after: number | null = fold.position; after !== null && after < upTo;) {
      const { bytes, next } = await read(log, after, upTo)
      for (const [start, end] of spans(bytes)) {
        const line = parseLine(textOf(bytes, start, end), log)
        if (line === null) throw new Error(`${log}.jsonl has an unreadable line after position ${fold.position}`)
        app.folds.get(log)?.apply?.(line, state)
        fold.position = line.n
        onApplied?.()
      }
      after = next
    }
  }

  const createNamesAt = (log: string, kind: 'users' | 'channels') => {
    const fold = begin(log)
    const names = fold.state[kind]
    const positions: number[] = []
    return async (read: ReadLines, position: number): Promise<Listing<PastName>> => {
      await advance(fold, read, position, () => {
        if (names.size > positions.length) positions.push(fold.position)
      })
      const count = positions.findLastIndex((n) => n <= position) + 1
      const first = Math.max(0, count - MAX_NAMES)
      return { count, newest: positions.slice(first, count).map((n, index) => ({ name: names.at(first + index), n })) }
    }
  }

  const usersAt = createNamesAt('logins', 'users')
  const channelsAt = createNamesAt('channels', 'channels')
  let playlists = begin('playlists')
  return async (read, position) => {
    if (position < playlists.position) playlists = begin('playlists')
    await advance(playlists, read, position)
    return {
      users: await usersAt(read, position),
      channels: await channelsAt(read, position),
      playlists: listPlaylists(playlists.state),
    }
  }
}

function listPlaylists({ playlists }: State): Listing<PastPlaylist> {
  const all = [...playlists].flatMap(([user, lists]) => [...lists].map(([name, list]) => ({ user, name, list })))
  const newest = all.sort((a, b) => a.list.created - b.list.created).slice(-MAX_PLAYLISTS)
  return {
    count: all.length,
    newest: newest.map(({ user, name, list }) => ({
      user,
      name,
      tracks: [...list.tracks.keys()].map((id) => describeTrack(id).title ?? id),
    })),
  }
}
