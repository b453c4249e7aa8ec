/**
 * Finds the users, channels and playlists at any position, by applying the lines of their public files with the
 * services' own `apply`. Each of the three depends on one file only, and no other file is read.
 *
 * Users and channels are never removed, so their files are folded once, and the position of each name is noted.
 * Playlists also shrink, so their file is folded again to go back. The memory is that of one state, however many events
 * there are.
 */
import { parseLine, spans, textOf } from '../../core/records/lines.ts'
import { positionAt, type Readable } from '../../platform/files/lines.ts'
import type { Listing, PastName, PastPlaylist, PastState } from '../../protocol/console/past.ts'
import type { Application } from '../../protocol/service.ts'
import type { State } from '../../services/index.ts'
import { describeTrack } from '../../services/music/tracks.ts'

/** Far longer than any line of these files. The console serves other requests between two chunks. */
const CHUNK_BYTES = 256 * 1024
const MAX_NAMES = 40
const MAX_PLAYLISTS = 8

/** The public files that exist, by log. */
export type Files = ReadonlyMap<string, Readable>

/** A file that has been applied to `state` up to a byte `offset`. `position` is that of the last applied line. */
type Fold = { log: string; state: State; offset: number; position: number }

/** Calls must not overlap, and all files must be those of one cluster. */
export type StateAt = (files: Files, position: number) => Promise<PastState>

export function createStateAt(app: Application<State>): StateAt {
  const begin = (log: string): Fold => ({ log, state: app.create(), offset: 0, position: 0 })

  const advance = async (fold: Fold, files: Files, upTo: number, onApplied?: () => void): Promise<void> => {
    const { log, state } = fold
    const file = files.get(log)
    while (file !== undefined && fold.offset < file.length && fold.position < upTo) {
      const from = fold.offset
      const chunk = await file.read(from, from + CHUNK_BYTES)
      for (const [start, end] of spans(chunk)) {
        if (positionAt(chunk, start) > upTo) return
        const line = parseLine(textOf(chunk, start, end), log)
        if (line === null) break
        app.folds.get(log)?.apply?.(line, state)
        fold.offset = from + end
        fold.position = line.n
        onApplied?.()
      }
      if (fold.offset === from) throw new Error(`${log}.jsonl has an unreadable line at byte ${from}`)
    }
  }

  const createNamesAt = (log: string, kind: 'users' | 'channels') => {
    const fold = begin(log)
    const names = fold.state[kind]
    const positions: number[] = []
    return async (files: Files, position: number): Promise<Listing<PastName>> => {
      await advance(fold, files, position, () => {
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
  return async (files, position) => {
    if (position < playlists.position) playlists = begin('playlists')
    await advance(playlists, files, position)
    return {
      users: await usersAt(files, position),
      channels: await channelsAt(files, position),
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
