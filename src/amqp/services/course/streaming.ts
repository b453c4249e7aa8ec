/**
 * The actions of the old streaming platform.
 *
 * Its client has two versions. To suit both, songs always have `duracao`, an empty `query` finds all sample songs,
 * and if one song in a list has `artista`, all get that field. Unlike the old platform, this one asks no online
 * service, keeps the plays of unknown users, and never reuses a playlist's `id`.
 */
import type { Data } from '../../../client/client.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { checkName } from '../../../protocol/names.ts'
import { type Action, type Context, orNull, Refused } from './action.ts'
import { dumps } from './python.ts'
import { ALBUMS, FIRST_PLAYLIST, PROFILES } from './samples.ts'
import { externalTrack, readNote, restoreSongs, songOf, storeSong } from './songs.ts'

const SAMPLE_SONGS = [...ALBUMS.keys()].map(songOf)
const MAX_FOUND = 15
/** A history is one message, so it has only this many of the newest plays. */
const MAX_PLAYS = 10_000
/** The steps of the writes that a request may need besides its own. */
const STEP = { firstPlaylist: 1, substitute: 2 }

const SUCCESS = { status: 'success' }
const NO_USER = 'Usuário não encontrado'
const NO_PLAYLIST = 'Playlist não encontrada'
const withData = (data: unknown) => ({ ...SUCCESS, data })

function userOf({ user_id: id }: Data): string {
  const user = typeof id === 'bigint' ? String(id) : id
  if (!isName(user)) throw new Refused(NO_USER)
  return user
}

const isName = (value: unknown): value is string => checkName(value, 'name') === null

export const listSongs: Action = () => withData(SAMPLE_SONGS)

/** Finds what the old service found. If that is nothing, it searches the whole catalogue. */
export const searchSongs: Action = async ({ query = '' }, { call }) => {
  if (typeof query !== 'string') throw new Refused("'query' deve ser um texto")
  const matches = (text: string): boolean => text.toLowerCase().includes(query.toLowerCase())
  const samples = SAMPLE_SONGS.filter(({ titulo, artista }) => matches(titulo) || matches(artista))
  // Every track of the catalogue matches a query without words.
  if (samples.length > 0 || !/[a-z\d]/i.test(query)) return withData(samples)
  const { tracks } = await call('catalog', { query, limit: MAX_FOUND })
  return withData(tracks.map(({ id }) => songOf(id)))
}

export const getProfile: Action = async (body, { call }) => {
  const user = userOf(body)
  if (PROFILES.has(user)) return withData(PROFILES.get(user))
  if ((await orNull(call('profile.get', { user }), 'not_found')) === null) throw new Refused(NO_USER)
  return withData({ nome: user, email: '' })
}

export const getHistory: Action = async (body, { call }) => {
  const user = userOf(body)
  const plays: Data[] = []
  let before: number | null = null
  do {
    const page: { items: readonly Data[]; next: number | null } = await call('plays', {
      user,
      before,
      limit: LIMITS.historyItems,
    })
    plays.unshift(...page.items)
    before = page.next
  } while (before !== null && plays.length < MAX_PLAYS)
  return withData(restoreSongs(plays.slice(-MAX_PLAYS)))
}

/** The old gateway confirmed the play of any user. Despite the words, this one is on disk when it is confirmed. */
export const playAtGateway: Action = async (body, { call }) => {
  await call('play', { user: userOf(body), ...storeSong(body.musica) })
  return { ...SUCCESS, message: 'Reprodução registrada assincronamente' }
}

/** Refuses an unknown user only if the sender can learn of it. */
export const play: Action = async (body, context) => {
  if (context.wantsReply) await getProfile(body, context)
  await playAtGateway(body, context)
  return SUCCESS
}

export const listPlaylists: Action = async (body, context) => {
  const user = userOf(body)
  const found: unknown[] = []
  for (const { name, number } of await playlistsOf(user, context)) {
    const list = await orNull(context.call('playlist.get', { user, name }), 'not_found')
    if (list === null) continue
    const nome = readNote(list.note)
    const musicas = restoreSongs(list.tracks.map(({ id, note }) => ({ track: id, note })))
    found.push({ id: BigInt(number), nome: nome === undefined ? name : nome, musicas })
  }
  return withData(found)
}

export const createPlaylist: Action = async (body, context) => {
  const user = userOf(body)
  // The sample playlist must exist first, to get the number 1.
  await playlistsOf(user, context)
  const name = await createUnderFreeName(user, body.nome, context)
  const list = (await playlistsOf(user, context)).find((one) => one.name === name)
  if (list === undefined) throw new Refused(NO_PLAYLIST)
  return withData({ id: BigInt(list.number), nome: body.nome, musicas: [] })
}

/** The old service took any name, and the same name twice. In these cases the playlist is named after the request. */
async function createUnderFreeName(user: string, name: unknown, { call, key }: Context): Promise<string> {
  if (isName(name) && (await orNull(call('playlist.create', { user, name }), 'already_exists')) !== null) return name
  const substitute = `amqp ${key}`
  await call('playlist.create', { user, name: substitute, note: dumps(name) }, STEP.substitute)
  return substitute
}

export const addSong: Action = async (body, context) => {
  const { call, key } = context
  const user = userOf(body)
  const list = (await playlistsOf(user, context)).find(({ number }) => BigInt(number) === body.playlist_id)
  if (list === undefined) throw new Refused(NO_PLAYLIST)
  const entry = { user, name: list.name, ...storeSong(body.musica) }
  // The old service took the same song twice. The second one becomes an external track.
  if ((await orNull(call('playlist.add', entry), 'already_exists')) === null)
    await call('playlist.add', { ...entry, track: externalTrack(key) }, STEP.substitute)
  return SUCCESS
}

/** The playlists of a user, by number. Creates the sample playlist if its user has none. */
async function playlistsOf(user: string, { call }: Context) {
  let reply = await call('playlist.list', { user })
  if (reply.playlists.length === 0 && user === FIRST_PLAYLIST.user) {
    await orNull(call('playlist.create', FIRST_PLAYLIST, STEP.firstPlaylist), 'already_exists')
    reply = await call('playlist.list', { user })
  }
  return reply.playlists.toSorted((a, b) => a.number - b.number)
}
