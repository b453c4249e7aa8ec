/** The answer of the console's `GET /past`, for the view History. This file has only types, and browsers use them too. */

/** How many there were, and the newest of them, the newest last. */
export type Listing<T> = { count: number; newest: T[] }

/** `n` is the position of the event that created it. */
export type PastName = { name: string; n: number }

/** `tracks` has the titles. */
export type PastPlaylist = { user: string; name: string; tracks: string[] }

/**
 * A line of the public file `log`. Only a publication has its `message`, or its `payload` and `meta` as JSON. A line
 * that sets a listener's route has that route's kind in `route`, with its `name`, or the `src` and `dst` of a binding.
 * For one that removes routes, `route` is `removed`.
 */
export type PastLine = { n: number; log: string; time: number; clock: number; origin: string } & Partial<
  Record<
    | 'user'
    | 'channel'
    | 'message'
    | 'payload'
    | 'meta'
    | 'route'
    | 'src'
    | 'dst'
    | 'operation'
    | 'name'
    | 'track'
    | 'title'
    | 'skipped'
    | 'op'
    | 'queue'
    | 'worker',
    string
  >
>

export type PastState = { users: Listing<PastName>; channels: Listing<PastName>; playlists: Listing<PastPlaylist> }

export type Past = PastState & {
  position: number
  /** The newest position. */
  last: number
  /** The server whose files were read. */
  server: string
  /** The lines of the last positions up to `position`, oldest first, except for expired and erased ones. */
  lines: PastLine[]
}
